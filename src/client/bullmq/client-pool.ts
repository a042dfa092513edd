/** Gives back ends with equal connection options one client, and so one login and shared commits. */
import { equalBytes } from '../../platform/base/index.ts'
import { internalsOf, type Client, type ClientOptions } from '../index.ts'

export type BorrowedClient = { readonly client: Client; readonly release: () => void }
type Pooled = { readonly options: unknown; readonly client: Client; users: number }

export function poolClients(connect: (options: ClientOptions) => Client): (options: ClientOptions) => BorrowedClient {
  const pool = new Set<Pooled>()
  return (options) => {
    const isUsable = (one: Pooled): boolean =>
      internalsOf(one.client)?.closed.aborted === false && isEqual(one.options, options)
    const pooled = [...pool].find(isUsable) ?? { options: copyOf(options), client: connect(options), users: 0 }
    pool.add(pooled)
    pooled.users++
    const release = (): void => {
      if (--pooled.users > 0) return
      pool.delete(pooled)
      pooled.client.close()
    }
    return { client: pooled.client, release }
  }
}

const isPlain = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' &&
  value !== null &&
  (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype)

/** The application may change its object, for instance to connect as another user. */
function copyOf(value: unknown): unknown {
  if (value instanceof Uint8Array) return Uint8Array.from(value)
  if (typeof value !== 'object' || value === null) return value
  // Other objects may hide their state, so they equal nothing.
  if (!isPlain(value)) return Symbol('opaque')
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, copyOf(field)]))
}

function isEqual(a: unknown, b: unknown): boolean {
  if (a instanceof Uint8Array && b instanceof Uint8Array) return equalBytes(a, b)
  if (!isPlain(a) || !isPlain(b)) return a === b
  return Object.keys({ ...a, ...b }).every((name) => isEqual(a[name], b[name]))
}
