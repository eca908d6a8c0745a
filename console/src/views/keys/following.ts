/** Hands the store's changes to the parts of the view, so that all share one follower. */

import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Bytes } from "../../model/bytes";
import type { Target } from "../../model/spans";
import type { News } from "../../server/live";
import { generation } from "../../server/session";
import { type Loaded, noticed } from "../../ui/hooks";
import { Pacer } from "./pacer";

/** Something that shows keys, and reads them again when they change. */
export interface Follower {
  readonly pacer: Pacer;
  /** Notes that some keys have changed, or with `null` that any may have. Returns whether to read. */
  touch(keys: Bytes[] | null): boolean;
}

const followers = new Set<Follower>();

/** Tells all followers. */
export function spread({ events, hasGap }: News): void {
  const keys = hasGap ? null : events.map((event) => event.key);
  for (const follower of followers) if (follower.touch(keys)) follower.pacer.ask();
}

/** Keeps a follower informed while the component is shown, and at once after this page's writes. */
export function useFollower(follower: Follower): void {
  useLayoutEffect(() => {
    followers.add(follower);
    const unsubscribe = generation.subscribe(() => {
      if (follower.touch(null)) follower.pacer.hurry();
    });
    return () => {
      unsubscribe();
      followers.delete(follower);
      follower.pacer.stop();
    };
  }, [follower]);
}

/** Reads something about a key or folder, and again after each change of it. */
export function useFollowed<T>({ key, isFolder }: Target, read: () => Promise<T>): Loaded<T> {
  const [state, setState] = useState<Loaded<T> & { of?: Follower }>({});
  const current = useRef<Follower | null>(null);
  const follower = useMemo(() => {
    let last: Loaded<T> = {};
    // Deleting a v2 directory is one change, which names none of the keys in it.
    const concerns = (changed: Bytes) =>
      (isFolder ? changed.startsWith(key) : changed === key) ||
      (changed.endsWith("/") && key.startsWith(changed));
    const made: Follower = {
      touch: (keys) => !keys || keys.some(concerns),
      pacer: new Pacer(async () => {
        last = await read().then(
          (value) => ({ value }),
          (error) => ({ value: last.value, error: noticed(error) }),
        );
        if (current.current === made) setState({ ...last, of: made });
      }),
    };
    return made;
  }, [key, isFolder]);
  current.current = follower;
  useFollower(follower);
  return state.of === follower ? state : {};
}
