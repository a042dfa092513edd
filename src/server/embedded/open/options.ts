/** Checks the options of `Skein.open`. */
import { clientKeyOf, CLUSTER_KEY_BYTES, resolveOptions } from '../../../cluster/member/index.ts'
import { refuse, unknownOption } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { settingsOf, type Settings } from '../hot-reload/shared-server.ts'
import { startError } from '../runtime.ts'
import { resolveStartOptions, START_OPTION_NAMES, type ResolvedOptions } from '../start-options.ts'
import type { OpenHost } from './host.ts'
import type { OpenOptions, TemporaryOptions } from './types.ts'

type OwnOptions = Required<Pick<OpenOptions, 'gracePeriodMs' | 'handleSignals' | 'singleProcess'>>
export type ResolvedOpenOptions = ResolvedOptions &
  OwnOptions & {
    readonly settings: Settings
    readonly hasBackup: boolean
    readonly handsOver: boolean
    /** Without `listen` and `advertise`, nobody relies on the default port. */
    readonly mayChoosePort: boolean
    readonly temporary?: { readonly hasPort: boolean; readonly remove: () => void }
  }

const MAX_GRACE_PERIOD_MS = 86_400_000
const LASTING_OPTIONS = ['dataDirectory', 'cluster', 'join', 'backup', 'singleProcess'] as const

export function resolveOpenOptions(host: OpenHost, given: OpenOptions | TemporaryOptions): ResolvedOpenOptions {
  const { temporary = false, ...rest }: Partial<OpenOptions> & { readonly temporary?: unknown } = given ?? {}
  if (typeof temporary !== 'boolean') refuse('invalid-request', 'the option temporary must be true or false')
  return temporary ? resolveTemporary(host, rest) : resolveDirectory(host, rest as OpenOptions)
}

function resolveTemporary(host: OpenHost, given: Partial<OpenOptions>): ResolvedOpenOptions {
  const lasting = LASTING_OPTIONS.find((name) => given[name] !== undefined)
  if (lasting !== undefined) refuse('invalid-request', `a temporary store takes no option ${lasting}`)
  const { path, remove } = host.reserveTemporaryDirectory()
  // Port 0 in the membership leads no client to another server.
  const { listen = '127.0.0.1:0', handleSignals = false } = given
  const options = { ...given, listen, handleSignals, dataDirectory: path, allowEphemeral: true }
  return { ...resolveDirectory(host, options), temporary: { hasPort: given.listen !== undefined, remove } }
}

function resolveDirectory(host: OpenHost, given: OpenOptions): ResolvedOpenOptions {
  if (typeof given?.dataDirectory !== 'string' || given.dataDirectory === '')
    refuse('invalid-request', 'the option dataDirectory must be the path of a directory')
  const { gracePeriodMs = host.gracePeriodMs, handleSignals = true, singleProcess = false, ...rest } = given
  const own = { gracePeriodMs, handleSignals, singleProcess }
  const unknown = unknownOption('Skein.open', given, Object.keys({ ...START_OPTION_NAMES, ...own }))
  if (unknown !== undefined) refuse('invalid-request', unknown)
  for (const [name, value] of Object.entries<unknown>({ handleSignals, singleProcess }))
    if (typeof value !== 'boolean') refuse('invalid-request', `the option ${name} must be true or false`)
  if (typeof gracePeriodMs !== 'number' || !(gracePeriodMs > 0 && gracePeriodMs <= MAX_GRACE_PERIOD_MS))
    refuse('invalid-request', `the option gracePeriodMs must be a number from 1 to ${MAX_GRACE_PERIOD_MS}`)
  // The working directory may change before a takeover.
  const dataDirectory = host.absolutePath(given.dataDirectory)
  const resolved = resolveStartOptions({ ...rest, dataDirectory })
  // Otherwise a new version would fail only at its takeover, when the old one is gone.
  const checked = resolveOptions(resolved.server)
  if (!checked.ok) throw startError(checked.error)
  const ownSettings = Object.fromEntries(Object.entries(own).map(([name, value]) => [name, String(value)]))
  const hasBackup = given.backup !== undefined && given.backup !== false
  const handsOver = typeof given.backup === 'object' && (given.backup?.handOver ?? false) !== false
  const mayChoosePort = given.listen === undefined && given.advertise === undefined
  return {
    ...resolved,
    ...own,
    server: handsOver ? { ...resolved.server, drainForMs: gracePeriodMs } : resolved.server,
    handsOver,
    hasBackup,
    mayChoosePort,
    settings: { ...settingsOf(rest, dataDirectory), ...ownSettings },
  }
}

/**
 * With `singleProcess` the client may dial the server's port, and exists before the stored cluster key can be read. A key
 * of its own admits it where the server cannot see who has dialled.
 */
export function withOwnClientKey(options: ResolvedOpenOptions, { random }: World): ResolvedOpenOptions {
  if (!options.singleProcess || options.server.clusterKey !== undefined) return options
  const key = clientKeyOf(random.bytes(CLUSTER_KEY_BYTES))
  return { ...options, server: { ...options.server, ownClientKey: key }, client: { key, ...options.client } }
}
