package mysqldsn

import (
	"slices"
	"testing"
)

func TestSplit(t *testing.T) {
	const a = "u:p w,@tcp(a:1)/shop?charset=utf8mb4,utf8"
	const b = "u@unix(/run/b)/shop"
	for list, want := range map[string][]string{
		"":                      nil,
		a:                       {a},
		a + "&sql_mode='A, B'":  {a + "&sql_mode='A, B'"},
		a + " " + b:             {a, b},
		b + ", " + a + "  u@/c": {b, a, "u@/c"},
		a + "\r\n\n" + b + "\n": {a, b},
		a + "\nmistake":         {a, "mistake"},
	} {
		if got := Split(list); !slices.Equal(got, want) {
			t.Errorf("Split(%q) = %q, want %q", list, got, want)
		}
	}
}

func TestFindPassword(t *testing.T) {
	const dsn = "u:old@tcp(b:1)/shop"
	for list, want := range map[string]string{ // "-" means not found
		"u:n:e@w/ !@tcp(b:1)/shop":                     "n:e@w/ !",
		"u@tcp(b:1)/shop":                              "",
		"u:one@tcp(a:1)/shop\r\nu:two@tcp(b:1)/shop\n": "two",
		"u:new@tcp(a:1)/shop":                          "-",
		"other:new@tcp(b:1)/shop":                      "-",
		"u:new@tcp(b:1)/other":                         "-",
		"u:new@tcp(b:1)/shop?strict=true":              "-",
		"u:ne":                                         "-",
	} {
		got, found := FindPassword(list, dsn)
		if !found {
			got = "-"
		}
		if got != want {
			t.Errorf("FindPassword(%q) = %q, want %q", list, got, want)
		}
	}
}
