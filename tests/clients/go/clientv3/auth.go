// Users, roles and tokens.

package main

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	. "clients/harness"
)

func logIn(ctx context.Context, user string, endpoints ...string) *clientv3.Client {
	config := Config(ctx, endpoints...)
	config.Username, config.Password = user, "secret"
	return Must(clientv3.New(config))
}

// enableAuth adds the user root, and the user app who may use the keys under "app/".
func enableAuth(ctx context.Context) {
	client := Connect(ctx, Members[0])
	for _, name := range []string{"root", "app"} {
		Must(client.UserAdd(ctx, name, "secret"))
		Must(client.RoleAdd(ctx, name))
		Must(client.UserGrantRole(ctx, name, name))
	}
	readWrite := clientv3.PermissionType(clientv3.PermReadWrite)
	Must(client.RoleGrantPermission(ctx, "app", "app/", "app0", readWrite))
	Must(client.AuthEnable(ctx))
	for _, member := range Members {
		anonymous := Connect(ctx, member)
		Eventually(ctx, func(ctx context.Context) bool {
			return errors.Is(ErrorOf(anonymous.Get(ctx, "app/a")), rpctypes.ErrUserEmpty)
		})
	}
}

func usersLogInAgain(ctx context.Context) {
	enableAuth(ctx)
	Fails(ErrorOf(Connect(ctx, Members[0]).Authenticate(ctx, "app", "wrong")), rpctypes.ErrAuthFailed)
	root, app := logIn(ctx, "root", Members[0]), logIn(ctx, "app", Members[0])
	Equal(Must(root.AuthStatus(ctx)).Enabled, true)
	Fails(ErrorOf(app.Put(ctx, "other", "x")), rpctypes.ErrPermissionDenied)
	Fails(ErrorOf(app.UserList(ctx)), rpctypes.ErrPermissionDenied)
	start := Must(app.Put(ctx, "app/a", "1")).Header.Revision

	// Setting a password ends the user's tokens, even if it is the same password.
	Must(root.UserChangePassword(ctx, "app", "secret"))
	Must(app.Put(ctx, "app/a", "2"))
	Must(root.UserChangePassword(ctx, "app", "secret"))
	expectEvents(ctx, app.Watch(ctx, "app/a", clientv3.WithRev(start)), "PUT app/a=1", "PUT app/a=2")
	Equal(Next(ctx, app.Watch(ctx, "other")).Canceled, true)

	balanced := logIn(ctx, "app", Members...)
	own := Must(concurrency.NewSession(app))
	Check(concurrency.NewMutex(own, "app/mutex").Lock(ctx))
	for _, member := range Members {
		Equal(read(ctx, balanced, "app/a"), "app/a=2")
		// Each stream logs in anew. Go's server can refuse a token that another member has only
		// just issued, and the library does not repeat this call.
		Must(logIn(ctx, "app", member).KeepAliveOnce(ctx, own.Lease()))
	}
	Check(own.Close())

	Must(root.UserRevokeRole(ctx, "app", "app"))
	Fails(ErrorOf(app.Get(ctx, "app/a")), rpctypes.ErrPermissionDenied)
	Must(root.AuthDisable(ctx))
	Equal(read(ctx, Connect(ctx, Members[0]), "app/a"), "app/a=2")
}
