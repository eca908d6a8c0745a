package clients;

import java.util.Objects;
import java.util.Scanner;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;

/** Checks, waiting, and the dialogue with the test, which ../python/harness.py describes. */
final class Harness {
  /** How long a response or an event may take on a busy machine. */
  private static final long TIMEOUT_SECONDS = 120;

  private static final Scanner ANSWERS = new Scanner(System.in);

  private Harness() {}

  /** Asks for something to happen and waits until it has. */
  static void ask(String what) {
    System.out.println(what);
    equal(ANSWERS.nextLine().split(" ")[0], "done");
  }

  static <T> T await(CompletableFuture<T> call) {
    return call.orTimeout(TIMEOUT_SECONDS, TimeUnit.SECONDS).join();
  }

  static void until(BooleanSupplier holds) {
    await(CompletableFuture.runAsync(() -> {
      while (!holds.getAsBoolean()) {
        Thread.yield();
      }
    }));
  }

  static void expect(BlockingQueue<String> seen, String... expected) throws InterruptedException {
    for (String one : expected) {
      equal(seen.poll(TIMEOUT_SECONDS, TimeUnit.SECONDS), one);
    }
  }

  /** Checks that a call fails with an error that contains this text. */
  static void refused(CompletableFuture<?> call, String text) {
    String found = await(call.handle((result, error) -> String.valueOf(error)));
    if (!found.contains(text)) {
      throw new AssertionError("expected the error " + text + ", found " + found);
    }
  }

  static void equal(Object found, Object expected) {
    if (!Objects.equals(found, expected)) {
      throw new AssertionError("expected " + expected + ", found " + found);
    }
  }
}
