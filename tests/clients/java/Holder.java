package clients;

import static clients.Harness.await;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import io.grpc.util.AdvancedTlsX509KeyManager;
import java.io.File;
import java.nio.charset.StandardCharsets;

/**
 * Keeps one lease and one watch, and prints their renewals and events. The e2e test
 * clients::credentials describes its arguments and output.
 */
public final class Holder {
  private Holder() {}

  /** Runs until it is killed. */
  public static void main(String[] arguments) throws Exception {
    var cert = new File(arguments[2]);
    var key = new File(arguments[3]);
    var keys = new AdvancedTlsX509KeyManager();
    keys.updateIdentityCredentials(cert, key);
    var builder = Client.builder().endpoints(arguments[0]).authority(arguments[0].split("//")[1])
        .sslContext(tls -> tls.trustManager(new File(arguments[1])).keyManager(keys));
    if (arguments.length > 4) {
      builder.user(bytes(arguments[4])).password(bytes(arguments[5]));
    }
    var client = builder.build();
    long lease = await(client.getLeaseClient().grant(10)).getID();
    client.getLeaseClient().keepAlive(lease,
        Observers.observer(renewal -> System.out.println("renewed")));
    var leased = PutOption.builder().withLeaseId(lease).build();
    await(client.getKVClient().put(bytes("/service/app/java"), bytes(""), leased));
    var fromStart = WatchOption.builder().withRevision(1).build();
    client.getWatchClient().watch(bytes("/service/app/config"), fromStart,
        response -> response.getEvents().forEach(
            event -> System.out.println("saw " + event.getKeyValue().getValue())),
        (Throwable error) -> System.out.println(error));
    // jetcd leaves reloading to the application, and gRPC's own timer waits at least a minute.
    while (true) {
      Thread.sleep(200);
      keys.updateIdentityCredentials(cert, key);
    }
  }

  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text, StandardCharsets.UTF_8);
  }
}
