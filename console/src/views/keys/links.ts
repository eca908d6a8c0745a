/** What the link of the view Keys says, and links to its keys and folders. */

import { toText } from "../../model/bytes";
import type { Target } from "../../model/spans";
import type { Query } from "../../server/browse";
import { linkWith, parameter } from "../../ui/route";

const NO_KEY = { key: "", tab: "", revision: "", before: "", against: "", new: "" };

/** Returns the search or the flat list that the link asks for. */
export function linkedQuery(): Query | null {
  const pattern = toText(parameter("search")) ?? "";
  if (!pattern && !parameter("flat")) return null;
  return {
    pattern,
    is_regex: Boolean(parameter("regex")),
    ignores_case: !parameter("case"),
    searches_values: !parameter("keysOnly"),
  };
}

/** A link to a folder ends a search. One to a key keeps it, as the way back. */
export function linkOf({ key, isFolder }: Target): string {
  const prefix = key.startsWith(parameter("prefix")) ? parameter("prefix") : "";
  if (isFolder) return linkWith({ ...NO_KEY, prefix, folder: key, search: "" });
  return linkWith({ ...NO_KEY, prefix, key, folder: linkedQuery() ? parameter("folder") : "" });
}

/** Returns a link to the table, with some parameters changed. */
export const linkToTable = (changed: Record<string, string> = {}): string =>
  linkWith({ ...NO_KEY, ...changed });
