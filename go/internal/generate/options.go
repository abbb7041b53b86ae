package main

import (
	"fmt"
	"strings"
)

type group struct {
	Name, Doc, Of string
	Options       []option
}

type option struct {
	Key, Doc, Kind, Default, Limits, Since string
	Choice                                 *choice
}

type choice struct {
	Name, Doc string
	Words     []struct{ Name, Text, Doc string }
}

// The parameter of an option's function, and its value as text.
var kinds = map[string][2]string{
	"address": {"value netip.Addr", "value.String()"},
	"count":   {"value int", "strconv.Itoa(value)"},
	"flag":    {"value bool", "strconv.FormatBool(value)"},
	"hosts":   {"values ...string", "list(values)"},
	"path":    {"value string", "value"},
	"port":    {"value uint16", "strconv.Itoa(int(value))"},
	"proxy":   {"value string", "value"},
	"relays":  {"values ...string", "list(values)"},
	"size":    {"value int64", "strconv.FormatInt(value, 10)"},
	"sockets": {"values ...netip.AddrPort", "list(values)"},
	"time":    {"value time.Duration", "strconv.FormatInt(int64(value), 10) + \"ns\""},
}

func options(groups []group) string {
	var out strings.Builder
	out.WriteString("import (\"net/netip\"; \"strconv\"; \"time\")\n")
	for _, group := range groups {
		for _, option := range group.Options {
			out.WriteString(setter(group.Of, option))
		}
	}
	return out.String()
}

func setter(of string, o option) string {
	kind, known := kinds[o.Kind]
	var out strings.Builder
	if o.Choice != nil {
		out.WriteString(words(*o.Choice))
		kind, known = [2]string{"value " + o.Choice.Name, "string(value)"}, true
	}
	if !known {
		panic(o.Key + ": no type of Go is known for " + o.Kind)
	}
	doc := fmt.Sprintf("With%s sets the option `%s`. %s", camel(o.Key), o.Key, o.Doc)
	if o.Default != "default" {
		doc += " Default: " + o.Default + "."
	}
	if o.Limits != "" && o.Choice == nil {
		doc += " Limits: " + o.Limits + "."
	}
	if o.Since != "0.1.0" {
		doc += " Since " + o.Since + "."
	}
	result := map[string]string{"node": "NodeOption", "topic": "TopicOption"}[of]
	fmt.Fprintf(&out, "\n%sfunc With%s(%s) %s { return setting{%q, %s}.of%s() }\n",
		comment("", doc), camel(o.Key), kind[0], result, o.Key, kind[1], strings.TrimSuffix(result, "Option"))
	return out.String()
}

func words(c choice) string {
	var out strings.Builder
	fmt.Fprintf(&out, "\n%stype %s string\n\n// The values of [%s].\nconst (\n", comment("", about(c.Name, c.Doc)), c.Name, c.Name)
	for _, word := range c.Words {
		fmt.Fprintf(&out, "%s%s%s %s = %q\n", comment("\t", word.Doc), c.Name, word.Name, c.Name, word.Text)
	}
	return out.String() + ")\n"
}
