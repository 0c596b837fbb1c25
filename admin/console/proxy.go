package console

import (
	"net/http"
	"strings"
)

// rejectOtherSites prevents cross-site request forgery: it rejects a change that a browser sends for another site.
func rejectOtherSites(next http.Handler) http.Handler {
	protection := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if protection.Check(r) == nil {
			next.ServeHTTP(w, r)
			return
		}
		text := languageOf(r).text("Nothing was changed: the request came from another site.", "未做任何修改：请求来自其他站点。")
		if r.Header.Get("Sec-Fetch-Site") == "" {
			text = languageOf(r).text(hostMismatch, hostMismatchInChinese)
		}
		http.Error(w, text, http.StatusForbidden)
	})
}

// These texts leave out the value of the Host header, because behind a proxy it is an internal address.
const (
	hostMismatch = "Nothing was changed: the request's Origin header does not match its Host header.\n" +
		"Either the request came from another site, or a reverse proxy replaced the Host header.\n" +
		"The proxy must pass it on unchanged, with its port; X-Forwarded-Host is not used. In nginx, add:\n\n" + nginxLine
	hostMismatchInChinese = "未做任何修改：请求的 Origin 头与 Host 头不一致。\n" +
		"可能是请求来自其他站点，也可能是反向代理改写了 Host 头。\n" +
		"代理必须原样转发 Host 头（含端口），X-Forwarded-Host 不起作用。nginx 请加上：\n\n" + nginxLine
	nginxLine = "    proxy_set_header Host $http_host;"
)

// withOneLeadingSlash repairs a path whose prefix was stripped with one slash too many or too few. A ServeMux would
// redirect it to an address outside the prefix.
func withOneLeadingSlash(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		r.URL.Path = "/" + strings.TrimLeft(r.URL.Path, "/")
		next.ServeHTTP(w, r)
	})
}
