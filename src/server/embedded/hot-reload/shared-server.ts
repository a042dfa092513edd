/** What all evaluations of an application's module share: the server's options, and a client for each copy of the package. */
import type { Client } from '../../../client/index.ts'
import { refuse } from '../../../platform/base/index.ts'
import { resolveStartOptions } from '../start-options.ts'
import type { SingleServerOptions, StartOptions } from '../types.ts'
import { listOf } from '../waiting.ts'

/** The options by name, each in a comparable form. */
export type Settings = Readonly<Record<string, string | undefined>>

/** A development server that bundles the package may evaluate a new copy after each edit. */
const MAX_CLIENTS = 32

export function changedSettings(before: Settings, after: Settings): readonly string[] {
  return Object.keys({ ...after, ...before }).filter((name) => after[name] !== before[name])
}

export function refuseChanges(address: string, before: Settings, after: Settings): void {
  const changed = changedSettings(before, after)
  if (changed.length > 0)
    refuse(
      'invalid-request',
      `this process already runs the server at ${address}, and a hot reload cannot change its ${listOf(changed)}`,
      'Restart the process, or undo the change.',
    )
}

/** The client of one copy of the package, which knows only its own errors, codecs and operations. That of the first copy is never evicted. */
export function clientOfCopy(clients: Map<object, Client>, copy: object, connect: () => Client): Client {
  const client = clients.get(copy) ?? connect()
  clients.set(copy, client)
  const [, oldest] = clients
  if (clients.size > MAX_CLIENTS && oldest !== undefined) {
    oldest[1].close()
    clients.delete(oldest[0])
  }
  return client
}

/** Also validates the options. */
export function settingsOf(given: StartOptions | SingleServerOptions, dataDirectory: string): Settings {
  const { server, ...others } = resolveStartOptions(given)
  // The default of `cluster` repeats other options.
  const { cluster }: Partial<StartOptions> = given
  const options = Object.entries({ ...server, ...others, cluster, dataDirectory })
  return Object.fromEntries(options.map(([name, value]) => [name, JSON.stringify(value, comparable)]))
}

function comparable(_name: string, value: unknown): unknown {
  if (typeof value === 'function') return 'function'
  if (typeof value === 'bigint') return String(value)
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  const entries: [string, unknown][] = value instanceof Map ? [...value] : Object.entries(value)
  return Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1)))
}
