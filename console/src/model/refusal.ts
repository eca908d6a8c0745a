/** An error whose text is in the table of messages, and so in the user's language. */

import type { MessageName, Values } from "../messages";

export class Refusal extends Error {
  readonly text: MessageName;
  readonly values: Values;

  constructor(text: MessageName, values: Values = {}) {
    super(text);
    this.text = text;
    this.values = values;
  }
}
