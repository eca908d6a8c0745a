package main

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"
	"unicode/utf8"

	"clients/oracles/templates/memkv"
)

// errUndefined marks a case in which etch differs on purpose: Go would replace bytes that are not
// UTF-8, or make a very long list.
var errUndefined = errors.New("etch differs on purpose")

// confd returns confd's functions, each made of the part of Go's library that defines it.
func confd(keys store) template.FuncMap {
	return template.FuncMap{
		"getv":            keys.value,
		"get":             keys.pair,
		"exists":          func(key string) bool { _, ok := keys[key]; return ok },
		"gets":            keys.pairs,
		"getvs":           keys.values,
		"json":            unmarshal[map[string]any],
		"jsonArray":       func(text string) ([]any, error) { return clipped(unmarshal[[]any](text)) },
		"toJson":          marshal,
		"map":             makeMap,
		"split":           func(text, by string) []string { return slices.Clip(strings.Split(text, by)) },
		"join":            strings.Join,
		"replace":         strings.Replace,
		"trimPrefix":      strings.TrimPrefix,
		"trimSuffix":      strings.TrimSuffix,
		"contains":        strings.Contains,
		"toUpper":         ofUTF8(strings.ToUpper),
		"toLower":         ofUTF8(strings.ToLower),
		"quote":           strconv.Quote,
		"base":            path.Base,
		"dir":             path.Dir,
		"datetime":        time.Now,
		"parseBool":       strconv.ParseBool,
		"atoi":            strconv.Atoi,
		"add":             func(a, b int) int { return a + b },
		"sub":             func(a, b int) int { return a - b },
		"mul":             func(a, b int) int { return a * b },
		"div":             func(a, b int) int { return a / b },
		"mod":             func(a, b int) int { return a % b },
		"seq":             sequence,
		"regexReplaceAll": replaceAll,
		"base64Encode":    func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) },
		"base64Decode": func(text string) (string, error) {
			decoded, err := base64.StdEncoding.DecodeString(text)
			return string(decoded), err
		},
	}
}

type store map[string][]byte

func (s store) value(key string, defaults ...string) (string, error) {
	if value, ok := s[key]; ok {
		return string(value), nil
	}
	if len(defaults) > 0 {
		return defaults[0], nil
	}
	return "", errors.New("key does not exist: " + key)
}

func (s store) pair(key string) (memkv.KVPair, error) {
	value, err := s.value(key)
	return memkv.KVPair{Key: key, Value: value}, err
}

func (s store) pairs(pattern string) ([]memkv.KVPair, error) {
	pairs := []memkv.KVPair{}
	for _, key := range slices.Sorted(maps.Keys(s)) {
		matches, err := path.Match(pattern, key)
		if err != nil {
			return nil, err
		}
		if matches {
			pairs = append(pairs, memkv.KVPair{Key: key, Value: string(s[key])})
		}
	}
	return slices.Clip(pairs), nil
}

func (s store) values(pattern string) ([]string, error) {
	pairs, err := s.pairs(pattern)
	values := make([]string, len(pairs))
	for index, pair := range pairs {
		values[index] = pair.Value
	}
	slices.Sort(values)
	return values, err
}

// clipped keeps the function slice from reaching into the spare capacity of a list.
func clipped(list []any, err error) ([]any, error) {
	return slices.Clip(list), err
}

func unmarshal[T any](text string) (value T, err error) {
	if !utf8.ValidString(text) {
		return value, errUndefined
	}
	err = json.Unmarshal([]byte(text), &value)
	return value, err
}

func marshal(value any) (string, error) {
	text, err := json.Marshal(value)
	if strings.Contains(string(text), `\ufffd`) {
		return "", errUndefined
	}
	return string(text), err
}

func ofUTF8(convert func(string) string) func(string) (string, error) {
	return func(text string) (string, error) {
		if !utf8.ValidString(text) {
			return "", errUndefined
		}
		return convert(text), nil
	}
}

func makeMap(items ...any) (map[string]any, error) {
	if len(items)%2 == 1 {
		return nil, errors.New("invalid map call")
	}
	made := map[string]any{}
	for pair := range slices.Chunk(items, 2) {
		name, ok := pair[0].(string)
		if !ok {
			return nil, errors.New("map keys must be strings")
		}
		made[name] = pair[1]
	}
	return made, nil
}

func sequence(first, last int) ([]int, error) {
	numbers := []int{}
	for number := first; number <= last; number++ {
		if numbers = append(numbers, number); len(numbers) > 100 {
			return nil, errUndefined
		}
	}
	return slices.Clip(numbers), nil
}

func replaceAll(pattern, text, with string) (string, error) {
	compiled, err := regexp.Compile(pattern)
	if err != nil || !utf8.ValidString(text) {
		return "", errUndefined
	}
	return compiled.ReplaceAllString(text, with), nil
}
