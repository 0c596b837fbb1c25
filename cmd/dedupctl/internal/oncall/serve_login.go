package oncall

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	loginDelay    = time.Second      // after a wrong password
	loginLogEvery = 10 * time.Second // wrong passwords are logged at most this often
	loginCookie   = "dedupctl_login"
)

// login is an HTTP handler that requires the console's password. After a wrong password, all logins are rejected for a
// second, so that parallel requests cannot guess faster. Visitors who have logged in before have a cookie that exempts
// them from that delay; they still need the password.
type login struct {
	password string
	token    string // the value of the cookie
	log      *slog.Logger
	next     http.Handler

	mu           sync.Mutex // guards what follows
	blockedUntil time.Time
	loggedAt     time.Time
	rejected     int // attempts since loggedAt
}

func newLogin(password string, log *slog.Logger, next http.Handler) *login {
	return &login{password: password, token: rand.Text(), log: log, next: next}
}

func (l *login) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, password, given := r.BasicAuth()
	if !given {
		askForPassword(w, r)
		return
	}
	correct := sameSecret(password, l.password)
	if cookie, err := r.Cookie(loginCookie); err == nil && sameSecret(cookie.Value, l.token) && correct {
		l.next.ServeHTTP(w, r)
		return
	}
	blocked := l.attempt(correct, r.RemoteAddr)
	switch {
	case blocked:
		w.Header().Set("Retry-After", "1")
		text := translate(r, "Too many wrong passwords. Try again in a moment.", "密码错误次数过多，请稍后重试。")
		http.Error(w, text, http.StatusTooManyRequests)
	case correct:
		http.SetCookie(w, &http.Cookie{
			Name: loginCookie, Value: l.token, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode,
		})
		l.next.ServeHTTP(w, r)
	default:
		select {
		case <-time.After(loginDelay):
		case <-r.Context().Done():
		}
		askForPassword(w, r)
	}
}

// attempt records a login attempt and reports whether logins are blocked. A wrong password starts a delay. The log
// leaves out the user name, because people sometimes type their password there.
func (l *login) attempt(correct bool, from string) (blocked bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Before(l.blockedUntil) {
		l.rejected++
		return true
	}
	if correct {
		return false
	}
	l.blockedUntil = now.Add(loginDelay)
	l.rejected++
	if now.Sub(l.loggedAt) >= loginLogEvery {
		l.log.Warn("dedupctl: wrong password", "from", from, "refused", l.rejected)
		l.loggedAt = now
		l.rejected = 0
	}
	return false
}

func askForPassword(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("WWW-Authenticate", `Basic realm="dedup", charset="UTF-8"`)
	http.Error(w, translate(r, "Enter your name and the password.", "请输入你的名字和密码。"), http.StatusUnauthorized)
}

// translate returns the text in the language that the web UI would choose. It does not read the request's body.
func translate(r *http.Request, en, zh string) string {
	if strings.HasPrefix(cmp.Or(r.URL.Query().Get("lang"), r.Header.Get("Accept-Language")), "zh") {
		return zh
	}
	return en
}

// sameSecret compares two secrets in constant time, without revealing their lengths.
func sameSecret(given, secret string) bool {
	a := sha256.Sum256([]byte(given))
	b := sha256.Sum256([]byte(secret))
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1
}
