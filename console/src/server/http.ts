/** Sends requests to this member, with the credentials that the user has given. */

import { fromText, toBase64 } from "../model/bytes";
import { Refusal } from "../model/refusal";
import { type Reason, reasonOf } from "./reasons";
import { refusalOf, type Waiting } from "./waiting";

export interface Login {
  name: string;
  password: string;
}

/** An answer with an error. `code` is gRPC's, or v2's `errorCode`. */
export class ServerError extends Error {
  readonly code: number;
  readonly reason: Reason | undefined;

  constructor(message: string, code: number) {
    super(message);
    this.code = code;
    this.reason = reasonOf(message);
  }
}

/** Why a member has refused a request, if the console knows that reason. */
export const whyRefused = (error: unknown): Reason | undefined =>
  error instanceof ServerError ? error.reason : undefined;

interface ErrorBody {
  message?: string;
  cause?: string;
  code?: number;
  errorCode?: number;
  error?: string | ErrorBody;
  waiting?: Waiting;
}

/** `Authorization` is left to a reverse proxy, for which the browser may fill it in. */
const AUTHORIZATION = "etch-authorization";
const TOKEN = "etch-token";
/** A member answers or gives up within some seconds, unless it is frozen or cut off. */
const TIMEOUT_MS = 30_000;

/** The token outlives a reload of this tab. Passwords are kept in memory only. */
export const credentials = {
  v3: null as Login | null,
  v2: null as Login | null,
  /** v2 accepts the token of a root of both stores, and needs it while only v3 has auth. */
  sendsTokenToV2: false,
  get token(): string {
    return sessionStorage.getItem(TOKEN) ?? "";
  },
  set token(token: string) {
    sessionStorage.setItem(TOKEN, token);
  },
};

/** Set when a request finds no member, so that the views also recover from a short outage. */
export const connection = { wasLost: false };

/** The revision in the latest response. Whatever the page writes next gets a later one. */
export const lastSeen = { revision: 0 };

export const isStaleLogin = (error: unknown): boolean => whyRefused(error) === "staleLogin";

export async function authenticate(login: Login): Promise<void> {
  const response = await send("v3/auth/authenticate", {
    method: "POST",
    body: JSON.stringify(login),
  });
  credentials.token = (await json<{ token: string }>(response)).token;
  credentials.v3 = login;
}

/** Gets a new token, if the password is still known and right. */
export async function renewToken(): Promise<boolean> {
  if (!credentials.v3) return false;
  try {
    await authenticate(credentials.v3);
    return true;
  } catch (error) {
    if (!isRefusedLogin(error)) throw error;
    credentials.v3 = null;
    return false;
  }
}

/** The gRPC status of a method that the server does not have. */
const UNIMPLEMENTED = 12;

export const isUnsupported = (error: unknown): boolean =>
  error instanceof ServerError &&
  (error.code === UNIMPLEMENTED || error.reason === "unknownMethod");

/** Whether v2 knows this name and password. The page's own login stays as it is. */
export async function isV2Login(login: Login): Promise<boolean> {
  const init = { method: "POST", body: "{}", headers: v2Password(login) };
  const session = await json<{ v2?: { user?: string } }>(await send("v3/etch/session", init));
  return session.v2?.user === login.name;
}

export const isRefusedLogin = (error: unknown): boolean => whyRefused(error) === "refusedLogin";

/** Calls a method of the v3 API. Without a signal of its own, the call has a time limit. */
export async function call<T>(method: string, request: object = {}, signal?: AbortSignal) {
  return json<T>(await post(method, JSON.stringify(request), signal));
}

/** Calls a streaming method, and yields the responses that have arrived together. */
export async function* stream<T>(method: string, requests: object[], signal: AbortSignal) {
  const response = await post(method, requests.map((it) => JSON.stringify(it)).join("\n"), signal);
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  while (reader) {
    const { value } = await reader.read().catch(offline);
    if (value === undefined) return;
    const lines = value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? "";
    const answers = lines.map((line) => JSON.parse(line) as ErrorBody & { result: T });
    const failed = answers.find((answer) => answer.error);
    if (failed) throw errorOf(failed);
    yield answers.map((answer) => answer.result);
  }
}

/** Sends a request to the v2 API, or to another path that takes its credentials. */
export async function request<T>(path: string, init: RequestInit = {}): Promise<T> {
  return withFreshToken(async () => {
    const token = credentials.sendsTokenToV2 ? credentials.token : "";
    const headers = { ...init.headers, ...(token && { [AUTHORIZATION]: token }), ...v2Password() };
    return json<T>(await send(path, { ...init, headers }));
  });
}

function post(method: string, body: string, signal?: AbortSignal): Promise<Response> {
  return withFreshToken(() => {
    const { token } = credentials;
    const headers = { ...(token && { "grpc-metadata-token": token }), ...v2Password() };
    return send(`v3/${method}`, { method: "POST", body, headers, signal });
  });
}

/** A request that was refused for its token had no effect, so it may be sent again. */
async function withFreshToken<T>(attempt: () => Promise<T>): Promise<T> {
  try {
    return await attempt();
  } catch (error) {
    if (isStaleLogin(error) && (await renewToken())) return attempt();
    throw error;
  }
}

function v2Password(v2 = credentials.v2): Record<string, string> {
  return v2 ? { [AUTHORIZATION]: `Basic ${toBase64(fromText(`${v2.name}:${v2.password}`))}` } : {};
}

async function send(path: string, init: RequestInit): Promise<Response> {
  const signal = init.signal ?? AbortSignal.timeout(TIMEOUT_MS);
  const headers = { [AUTHORIZATION]: "none", ...init.headers };
  const response = await fetch(`api/${path}`, {
    ...init,
    headers,
    signal,
    redirect: "error",
  }).catch(offline);
  if (response.ok) return response;
  const text = await response.text().catch(offline);
  // A member never responds with HTML or with nothing.
  const isFromProxy = /^\s*(<|$)/.test(text);
  const { status } = response;
  if (status === 502 || (status > 502 && !text.startsWith("{"))) offline();
  if (isFromProxy) throw new Refusal(status === 413 ? "proxyTooLarge" : "proxyRefused", { status });
  const body: ErrorBody = text.startsWith("{") ? JSON.parse(text) : { message: text };
  if (body.waiting) throw refusalOf(body.waiting);
  const error = errorOf(body);
  const { reason } = error;
  throw reason === "wrongToken" || reason === "proxyReplacesHost" ? new Refusal(reason) : error;
}

async function json<T>(response: Response): Promise<T> {
  const body = JSON.parse((await response.text().catch(offline)) || "{}");
  lastSeen.revision = Number(body?.header?.revision ?? lastSeen.revision);
  return body as T;
}

function errorOf(body: ErrorBody): ServerError {
  const {
    message = "",
    cause,
    code,
    errorCode,
  } = typeof body.error === "object" ? body.error : body;
  return new ServerError(cause ? `${message} (${cause})` : message, errorCode ?? code ?? 0);
}

function offline(error?: unknown): never {
  // The page itself ends a request with a `DOMException`.
  connection.wasLost ||= !(error instanceof DOMException);
  throw new Refusal("offline");
}
