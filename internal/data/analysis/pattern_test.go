package analysis

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/format/rdb"
)

func randomText(r *rand.Rand, alphabet string, n int) string {
	text := make([]byte, n)
	for i := range text {
		text[i] = alphabet[r.IntN(len(alphabet))]
	}
	return string(text)
}

const letters = "abcdefghijklmnopqrstuvwxyz"

// TestEachFamilyHasOnePattern uses many IDs, because some have a part without digits or without letters.
func TestEachFamilyHasOnePattern(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	hex := func(n int) string { return randomText(r, "0123456789abcdef", n) }
	for shape, want := range map[string]string{
		"celery-task-meta-UUID":      "celery-task-meta-*",
		"celery-taskset-meta-UUID.j": "celery-taskset-meta-*.j",
		"_kombu.binding.celery":      "_kombu.binding.celery",

		":1:django.contrib.sessions.cacheDJANGO":                      ":1:django.contrib.sessions.*",
		":1:views.decorators.cache.cache_page..GET.MD5.MD5.en-us.UTC": ":1:views.decorators.cache.cache_page..GET.*.en-us.UTC",

		"laravel_database_laravel_cache_:LARAVEL": "laravel_database_laravel_cache_:*",
		"laravel-database-laravel-cache-LARAVEL":  "laravel-database-laravel-cache-*",

		"bull:mail:NUMBER": "bull:mail:*", "bull:{mail}:NUMBER:logs": "bull:{mail}:*:logs", "bull:mail:events": "bull:mail:events",
		"{user:NUMBER}:cart": "{user:*}:cart", "{UUID}.cart": "{*}.cart",
		"rate:10.0.0.NUMBER:2026-12-26": "rate:*:*", "i18n:userNUMBER": "i18n:user*", "": "",
	} {
		for range 2000 {
			name := strings.NewReplacer("UUID", hex(8)+"-"+hex(4)+"-"+hex(4)+"-"+hex(4)+"-"+hex(12), "MD5", hex(32),
				"DJANGO", randomText(r, letters+"0123456789", 32), "NUMBER", fmt.Sprint(r.IntN(1<<r.IntN(30))),
				"LARAVEL", randomText(r, letters+strings.ToUpper(letters)+"0123456789", 40)).Replace(shape)
			if got := string(appendPattern(nil, name)); got != want {
				t.Errorf("%q has the pattern %q, want %q", name, got, want)
				break
			}
		}
	}
}

func TestWiderScopes(t *testing.T) {
	for pattern, want := range map[Name]string{
		"app:user:ann:cart": "[{0 app:user:*} {0 app:*} {0 *}]", "{ann}:cart": "[{0 {*}:cart} {0 *}]",
		":1:page:home": "[{0 :1:page:*} {0 *}]", ":1:page_home": "[{0 :1:page_*} {0 *}]",
		"page_home": "[{0 page_*} {0 *}]", "": "[{0 *}]", "a:**": "[{0 a:*} {0 *}]", "*": "[]",
	} {
		if got := fmt.Sprint(widerScopes(Scope{0, pattern})); got != want {
			t.Errorf("%q: got %s, want %s", pattern, got, want)
		}
	}
}

var byPattern = Options{Separator: ":", Depth: 1, Count: 10, Patterns: true}

func TestChangesIncludeLosses(t *testing.T) {
	o := byPattern
	o.Count = 2
	earlier := tallyOf(o, rdb.Usage{Name: "gone-7", Bytes: 900}, rdb.Usage{Name: "less-1", Bytes: 50},
		rdb.Usage{Name: "slight-1", Bytes: 2}, rdb.Usage{Name: "same-1", Bytes: 5})
	r := tallyOf(o, rdb.Usage{Name: "new-1", Bytes: 10}, rdb.Usage{Name: "new-2", Bytes: 70}, rdb.Usage{Name: "less-2", Bytes: 20},
		rdb.Usage{Name: "same-2", Bytes: 5}).Report(earlier)
	const want = "[{{0 new-* new-2} 2 80 0} {{0 less-* less-2} 0 -30 50} {{0 gone-* gone-7} -1 -900 900}]"
	if got := fmt.Sprint(r.PatternChanges); got != want || len(r.Patterns) != 2 || r.OtherPatterns.Bytes != 5 {
		t.Errorf("got %s in %+v", got, r)
	}
}

// TestNamesWithoutIDs has fewer and more names of users than a table holds. A large key and a growing family stay apart.
func TestNamesWithoutIDs(t *testing.T) {
	for _, users := range []int{1000, 10 * maxPrefixes} {
		random := rand.New(rand.NewPCG(1, 2))
		count := func(jobs int) *Tally {
			tally := tallyOf(byPattern, rdb.Usage{Name: "app:user:all", Bytes: int64(users) * 50})
			for i := range users {
				name := randomText(random, letters[6:], 9)
				tally.addKey(rdb.Usage{Name: "app:user:" + name + ":cart", Bytes: 300})
				tally.addKey(rdb.Usage{Name: "{" + name + "}:seen", Bytes: 200})
				if i >= users-jobs {
					tally.addKey(rdb.Usage{Name: fmt.Sprint("app:user:job:", i), Bytes: 1000})
				}
			}
			return tally
		}
		r := count(users / 50).Report(count(0))
		var got []string
		for _, p := range r.Patterns {
			got = append(got, fmt.Sprint(p.Pattern, " ", p.Keys))
		}
		want := fmt.Sprintf("app:user:* %d, {*}:seen %[1]d, app:user:all 1, app:user:job:* %d", users, users/50)
		if strings.Join(got, ", ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
		if c := r.PatternChanges; len(c) != 1 || c[0].Pattern != "app:user:job:*" {
			t.Errorf("%d users: the changes are %+v", users, c)
		}
	}
}

func BenchmarkAddKey(b *testing.B) {
	for _, shape := range []string{"key:%[2]d:v", "user:%[1]s:cart", "%[1]s:%[1]s:%[1]s"} {
		r, keys := rand.New(rand.NewPCG(1, 2)), make([]rdb.Usage, 1<<18)
		for i := range keys {
			keys[i] = rdb.Usage{Name: fmt.Sprintf(shape, randomText(r, letters, 8), i), Type: "string", Bytes: 64 + 8*r.Int64N(16)}
		}
		b.Run(shape, func(b *testing.B) {
			tally := newTally(byPattern)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				tally.addKey(keys[i%len(keys)])
			}
		})
	}
}
