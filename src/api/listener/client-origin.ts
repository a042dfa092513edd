/** Who is at the other end of a client's connection. It is looked up once, and only if a call needs it. */
import type { Connection, Origin } from '../../platform/world/index.ts'

/** Headers that proxies and tunnels add. */
const FORWARDING_HEADERS: readonly string[] = [
  'forwarded',
  'via',
  'x-forwarded-for',
  'x-forwarded-host',
  'x-forwarded-proto',
  'x-real-ip',
]

export class ClientOrigin {
  /** Undefined until `lookUp` has called back. */
  kind: Origin | undefined
  readonly #connection: Connection
  readonly #waiting: (() => void)[] = []

  /** `connection` is the accepted one, not a tunnel inside it. */
  constructor(connection: Connection) {
    this.#connection = connection
    this.kind = connection.lookUpOrigin === undefined ? 'owner' : undefined
  }

  /** Call it for each request. The user who runs a proxy is not the caller, who may be anywhere. */
  noteHeaders(headers: ReadonlyMap<string, string>): void {
    if (this.kind === 'other-machine' || this.#connection.lookUpOrigin === undefined) return
    for (const name of FORWARDING_HEADERS) if (headers.has(name)) this.kind = 'other-machine'
  }

  /** Calls back once `kind` is known, possibly at once. Callbacks run in the order in which they were given. */
  lookUp(done: () => void): void {
    if (this.kind !== undefined) return done()
    if (this.#waiting.push(done) > 1) return
    this.#connection.lookUpOrigin?.((kind) => {
      this.kind ??= kind
      for (const waiting of this.#waiting.splice(0)) waiting()
    })
  }
}
