// Package harness holds what the Go programs share: checks, waiting, and the dialogue with the test
// that started them, which ../../python/harness.py describes. A failed check panics, so the stack
// trace names its line.
package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"runtime"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Timeout is how long one case may take on a busy machine.
const Timeout = 3 * time.Minute

// An attempt that reached a dead leader gets no response, so it is given up after this time.
const attemptTimeMax = 10 * time.Second

// Members holds the client addresses of the three members.
var Members = os.Args[1:]

// Run runs the cases in order. The context of a case ends with it.
func Run(cases ...func(context.Context)) {
	Equal(len(Members), 3)
	for _, one := range cases {
		fmt.Println("case", runtime.FuncForPC(reflect.ValueOf(one).Pointer()).Name())
		ctx, cancel := context.WithTimeout(context.Background(), Timeout)
		one(ctx)
		cancel()
	}
}

// Ask has the test "kill" or "start" a member, and waits until that has happened.
func Ask(action string, member int) {
	fmt.Println(action, member)
	Must(fmt.Scanf("done %d\n", &member))
}

// Config describes a client of these endpoints that stops working when the context ends.
func Config(ctx context.Context, endpoints ...string) clientv3.Config {
	return clientv3.Config{Context: ctx, Endpoints: endpoints, DialTimeout: Timeout}
}

// Connect returns a client of these endpoints that does not log in.
func Connect(ctx context.Context, endpoints ...string) *clientv3.Client {
	return Must(clientv3.New(Config(ctx, endpoints...)))
}

// Eventually repeats an attempt until it succeeds.
func Eventually(ctx context.Context, attempt func(context.Context) bool) {
	for {
		limited, cancel := context.WithTimeout(ctx, attemptTimeMax)
		succeeded := attempt(limited)
		cancel()
		if succeeded {
			return
		}
		Check(ctx.Err())
		time.Sleep(20 * time.Millisecond)
	}
}

// Next returns the next value of a channel, which must not be closed.
func Next[T any](ctx context.Context, channel <-chan T) T {
	select {
	case value, isOpen := <-channel:
		Equal(isOpen, true)
		return value
	case <-ctx.Done():
		panic(ctx.Err())
	}
}

// Check fails on an error.
func Check(err error) {
	if err != nil {
		panic(err)
	}
}

// Must returns the result of a call that has to succeed.
func Must[T any](result T, err error) T {
	Check(err)
	return result
}

// ErrorOf drops the result of a call.
func ErrorOf[T any](_ T, err error) error {
	return err
}

// Fails checks that the library has recognised an error as the expected one.
func Fails(found, expected error) {
	if !errors.Is(found, expected) {
		panic(fmt.Sprintf("expected the error %q, found %v", expected, found))
	}
}

// Equal checks that two values are the same.
func Equal[T comparable](found, expected T) {
	if found != expected {
		panic(fmt.Sprintf("expected %v, found %v", expected, found))
	}
}
