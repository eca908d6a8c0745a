// Says what Go's text/template makes of templates.
//
// The argument names a file with an Input in JSON. The output is a JSON list of verdicts.
package main

import (
	"bytes"
	"encoding/json"
	"log"
	"os"
	"text/template"
)

// Input has its bytes in Base64.
type Input struct {
	// Keys is what confd's functions read.
	Keys map[string][]byte
	// Dot is the JSON for the templates that have only Go's own functions.
	Dot   string
	Cases []struct {
		Text  []byte
		Confd bool
	}
}

// Verdict has an output or one of the errors.
type Verdict struct {
	Output       []byte
	ParseError   string
	ExecuteError string
}

func main() {
	var input Input
	var dot any
	text, err := os.ReadFile(os.Args[1])
	check(err)
	check(json.Unmarshal(text, &input))
	check(json.Unmarshal([]byte(input.Dot), &dot))
	dot = typed(dot)
	functions := confd(input.Keys)
	verdicts := []Verdict{}
	for _, c := range input.Cases {
		if c.Confd {
			verdicts = append(verdicts, evaluate(c.Text, functions, nil))
		} else {
			verdicts = append(verdicts, evaluate(c.Text, nil, dot))
		}
	}
	check(json.NewEncoder(os.Stdout).Encode(verdicts))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func evaluate(text []byte, functions template.FuncMap, dot any) Verdict {
	parsed, err := template.New("t").Funcs(functions).Parse(string(text))
	if err != nil {
		return Verdict{ParseError: err.Error()}
	}
	var output bytes.Buffer
	if err := parsed.Execute(&output, dot); err != nil {
		return Verdict{ExecuteError: err.Error()}
	}
	return Verdict{Output: output.Bytes()}
}

// typed gives JSON the types that the fields of a struct would have.
func typed(value any) any {
	switch value := value.(type) {
	case float64:
		if value == float64(int(value)) {
			return int(value)
		}
	case []any:
		texts := make([]string, 0, len(value))
		for index, item := range value {
			value[index] = typed(item)
			if text, ok := item.(string); ok {
				texts = append(texts, text)
			}
		}
		if len(texts) == len(value) {
			return texts
		}
		return value[:len(value):len(value)]
	case map[string]any:
		texts := map[string]string{}
		for name, item := range value {
			value[name] = typed(item)
			if text, ok := item.(string); ok {
				texts[name] = text
			}
		}
		if len(texts) == len(value) {
			return texts
		}
	}
	return value
}
