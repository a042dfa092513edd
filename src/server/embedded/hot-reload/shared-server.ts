/**
 * The option `hotReload`: all evaluations of an application's module share one server. Each gets a handle of its own, so
 * that `activities.ts` knows which evaluation has started what.
 */
import type { CallReport, Client, ClientOptions } from '../../../client/index.ts'
import { refuse } from '../../../platform/base/index.ts'
import { startLifeCycle } from '../life-cycle.ts'
import type { OnEvent, Runtime } from '../runtime.ts'
import { resolveStartOptions } from '../start-options.ts'
import type { EmbeddedServer, ServerStopOptions, SingleServerOptions, StartOptions } from '../types.ts'
import { listOf } from '../waiting.ts'
import { Activities, type EvaluationHost } from './activities.ts'
import { trackedClient } from './tracked-client.ts'

type Options = StartOptions | SingleServerOptions

/** A process's servers, which all copies of the package share. */
export type SharedServers = {
  /** By absolute data directory: the last start that is under way. */
  readonly starts: Map<string, Promise<unknown>>
  readonly running: Map<string, SharedServer>
}

export type ReloadHost = EvaluationHost & { readonly servers: SharedServers; readonly directory: string }

type SharedServer = {
  readonly server: EmbeddedServer
  readonly settings: Settings
  readonly activities: Activities
  /** Those of the newest evaluation. */
  readonly listeners: { onEvent: OnEvent | undefined; onCall: ClientOptions['onCall'] }
  readonly clientOptions: ClientOptions
  /** One for each copy of the package, because a copy knows only its own errors, codecs and operations. */
  readonly clients: Map<Runtime['connect'], Client>
  stopping: Promise<unknown> | undefined
}

/** The options by name, each in a comparable form. */
export type Settings = Readonly<Record<string, string | undefined>>

/** A development server that bundles the package may evaluate a new copy after each edit. */
const MAX_CLIENTS = 32

/** Starts on one directory take turns. One that fails leaves nothing behind, so the next tries again. */
export async function startShared(
  runtime: Runtime,
  host: ReloadHost,
  given: Options,
  onEvent: OnEvent | undefined,
): Promise<EmbeddedServer> {
  const { starts } = host.servers
  const start = async (): Promise<EmbeddedServer> => {
    const settings = settingsOf(given, host.directory)
    const shared = (await findRunning(host, settings)) ?? (await launch(runtime, host, given, onEvent))
    Object.assign(shared.listeners, { onEvent, onCall: given.client?.onCall })
    return handleOf(shared, runtime, host)
  }
  const starting = Promise.resolve(starts.get(host.directory)).then(start, start)
  starts.set(host.directory, starting)
  try {
    return await starting
  } finally {
    if (starts.get(host.directory) === starting) starts.delete(host.directory)
  }
}

async function findRunning({ servers, directory }: ReloadHost, settings: Settings): Promise<SharedServer | undefined> {
  const hasPort = (other: SharedServer): boolean => JSON.stringify(other.server.address) === settings['listen']
  const shared = servers.running.get(directory) ?? [...servers.running.values()].find(hasPort)
  if (shared === undefined) return undefined
  await shared.stopping
  // This waits until the directory and the port are free.
  if (shared.server.signal.aborted) return stopShared(shared, servers).then(() => undefined)
  refuseChanges(shared.server.address, shared.settings, settings)
  return shared
}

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

async function launch(
  runtime: Runtime,
  { servers, directory }: ReloadHost,
  given: Options,
  onEvent: OnEvent | undefined,
): Promise<SharedServer> {
  const listeners = { onEvent, onCall: given.client?.onCall }
  const onCall = (report: CallReport): void => listeners.onCall?.(report)
  let clientOptions!: ClientOptions
  const connect: Runtime['connect'] = (options) => {
    clientOptions = typeof options.onCall === 'function' ? { ...options, onCall } : options
    return runtime.connect(clientOptions)
  }
  const server = await startLifeCycle({ ...runtime, connect }, given, listeners)
  const clients = new Map([[runtime.connect, server.client]])
  const [settings, activities] = [settingsOf(given, directory), new Activities(runtime)]
  const shared = { server, settings, activities, listeners, clientOptions, clients, stopping: undefined }
  servers.running.set(directory, shared)
  server.signal.addEventListener('abort', () => activities.stop())
  return shared
}

function handleOf(shared: SharedServer, runtime: Runtime, host: ReloadHost): EmbeddedServer {
  const { server, activities } = shared
  const client = clientOfCopy(shared.clients, runtime.connect, () => runtime.connect(shared.clientOptions))
  const evaluation = activities.begin(host)
  const stop: EmbeddedServer['stop'] = async (options) => {
    const stopping = activities.drain().then(async () => stopShared(shared, host.servers, options))
    shared.stopping = stopping.catch(() => undefined)
    return stopping
  }
  return {
    ...server,
    client: trackedClient(client, evaluation),
    signal: evaluation.signal,
    stop,
    leave: async (options) => server.leave(options).then(async () => stop()),
    [Symbol.asyncDispose]: async () => stop(),
  }
}

async function stopShared(
  shared: SharedServer,
  { running }: SharedServers,
  options?: ServerStopOptions,
): Promise<void> {
  await shared.server.stop(options)
  for (const client of shared.clients.values()) client.close()
  for (const [directory, other] of running) if (other === shared) running.delete(directory)
}

/** The client of one copy of the package. That of the first copy is never evicted. */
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

/** Also validates the options. Only the first start warns about them. */
export function settingsOf(given: Options, dataDirectory: string): Settings {
  const { server, ...others } = resolveStartOptions(given, () => undefined)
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
