/** Repeats a read when asked to, but so seldom that a busy store costs the member little. */

const PAUSE_MIN_MS = 400;
const PAUSE_MAX_MS = 15_000;
/** In the long run, the pauses are this many times as long as the reads. */
const PAUSE_FACTOR = 10;
/** So much of a quiet time counts as pause, so that a few changes in a row are shown at once. */
const CREDIT_MS = 10_000;

export class Pacer {
  private isWanted = false;
  private isRunning = false;
  private isStopped = false;
  private pausedUntil = 0;
  /** When the pauses for all reads so far would end. */
  private owedUntil = Number.NEGATIVE_INFINITY;
  private heldUntil = 0;
  private timer = 0;

  /** `read` must not fail. */
  constructor(private readonly read: () => Promise<unknown>) {}

  /** Asks for one more read, after the pause. */
  ask(): void {
    this.isWanted = true;
    clearTimeout(this.timer);
    if (this.isRunning || this.isStopped) return;
    const waitMs = Math.max(this.pausedUntil, this.heldUntil) - performance.now();
    if (waitMs > 0) this.timer = window.setTimeout(() => this.ask(), waitMs);
    else void this.run();
  }

  /** Asks for a read without a pause, because the user waits for it. */
  hurry(): void {
    [this.pausedUntil, this.heldUntil] = [0, 0];
    this.ask();
  }

  /** Begins no read for a while, unless it is hurried. */
  hold(ms: number): void {
    this.heldUntil = performance.now() + ms;
  }

  /** Lengthens the pause for work that has begun at a time and has just ended. */
  charge(began: number): void {
    const now = performance.now();
    const owed = Math.max(this.owedUntil, began - CREDIT_MS) + (1 + PAUSE_FACTOR) * (now - began);
    this.owedUntil = Math.min(owed, now + PAUSE_MAX_MS);
    // `hurry` may have cleared it meanwhile.
    if (this.pausedUntil) this.pausedUntil = Math.max(this.owedUntil, now + PAUSE_MIN_MS);
  }

  /** Ends the reading for good. */
  stop(): void {
    this.isStopped = true;
    clearTimeout(this.timer);
  }

  private async run(): Promise<void> {
    const began = performance.now();
    [this.isRunning, this.isWanted, this.pausedUntil] = [true, false, began];
    await this.read();
    this.charge(began);
    this.isRunning = false;
    if (this.isWanted) this.ask();
  }
}
