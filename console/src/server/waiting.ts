/** The response of a member that runs, but serves no clients yet. */

import { Refusal } from "../model/refusal";

interface Peer {
  name: string;
  peer_urls: string[];
  is_learner: boolean;
  /** Empty if it is connected. */
  failure: string;
}

export interface Waiting {
  reason: string;
  members: Peer[];
}

/** Says whom the member waits for. */
export function refusalOf({ reason, members }: Waiting): Refusal {
  const missing = members.filter((peer) => peer.failure && !peer.is_learner);
  if (missing.length === 0) return new Refusal("memberStarts", { reason });

  const describe = (peer: Peer) => `${peer.name} (${peer.peer_urls.join(", ")})`.trim();
  return new Refusal("memberWaits", { names: missing.map(describe).sort().join(", ") });
}

export const isWaiting = (error: unknown): error is Refusal =>
  error instanceof Refusal && (error.text === "memberWaits" || error.text === "memberStarts");
