/**
 * Cluster feature levels. Servers of two releases can share a cluster, so a new log command, peer frame or on-disk record
 * may be used only once every member supports it. CONTRIBUTING.md, "Feature levels", has the steps.
 *
 * A new feature gets the next number. Numbers are never changed or reused.
 */
import { failure, type Failure } from './failure.ts'
import { firstVersionWith, versionAtLevel } from './releases.ts'
import { VERSION } from './version.ts'

/** The levels below the floor at which the applier changed. A replay must give the result that it gave then. */
const REPLAYED = {
  /** A replaced member is marked in its record, so that its successor can itself be replaced before it has left. */
  replacedMembers: 15,
  /** Data servers: their member records and changes, and the metadata feed. */
  dataServers: 24,
  /** A replaced data server leaves only once its replacement has started. */
  replacements: 29,
  /** Tombstones of deleted spaces, in the catalogue. */
  tombstones: 44,
  /** The catalogue grants permissions on strong spaces too, and gives a new one no root user of its own. */
  sharedUsers: 53,
} as const

/** The levels above the floor. */
const FEATURES = {
  /** The guards of tables, the tombstones of tenants, and steps of an index's build that skip other tables. */
  guardedTables: 54,
  /** Indexes in sorted segments, and the command that converts them. */
  indexSegments: 55,
} as const

/**
 * The highest level of the previous release. A cluster below it rises by itself, and accepts no writes until then. Only
 * recovery and the applier may test a lower level.
 */
export const FLOOR_LEVEL: number = 53

export type GatedFeature = keyof typeof FEATURES
export const LEVELS: Readonly<Record<GatedFeature | keyof typeof REPLAYED, number>> = { ...REPLAYED, ...FEATURES }

/** The highest feature level that this version supports. */
export const MAX_SUPPORTED_LEVEL: number = Math.max(...Object.values(LEVELS))

/** The feature with the highest level. New clusters start with it; `skein upgrade finish` raises others to it. */
export const NEWEST_FEATURE: GatedFeature = (Object.keys(FEATURES) as GatedFeature[]).reduce((newest, name) =>
  LEVELS[name] > LEVELS[newest] ? name : newest,
)

/** The peer protocol version of feature level 0. Earlier versions have no leases, in frames or in the log. */
const FIRST_PROTOCOL = 2

/** The peer protocol version that corresponds to a feature level. */
export const protocolOf = (level: number): number => FIRST_PROTOCOL + level
export const levelOf = (protocol: number): number => protocol - FIRST_PROTOCOL

/** Formats a feature level, as in `level 54 (guardedTables)`. */
export function describeLevel(level: number): string {
  const names = Object.entries(FEATURES).flatMap(([name, at]) => (at === level ? [name] : []))
  return names.length === 0 ? `level ${level}` : `level ${level} (${names.join(', ')})`
}

/** A server that keeps the cluster from raising its feature level. `level` is undefined if it has not reported one. */
export type OldServer = {
  readonly name: string
  readonly level: number | undefined
  readonly version?: string | undefined
  /** The member id in hex, if the server was replaced and is leaving. Its successor may have the same name. */
  readonly leavesAs?: string | undefined
}

/** The error for a feature that some servers do not support yet. */
export function needsUpgrade(level: number, servers: readonly OldServer[]): Failure {
  const list = (names: readonly string[]): string => names.join(', ')
  const staying = servers.filter(({ leavesAs }) => leavesAs === undefined)
  const leaving = servers.flatMap(({ name, leavesAs }) => (leavesAs === undefined ? [] : [{ name, id: leavesAs }]))
  const old = staying.flatMap((server) =>
    server.level === undefined ? [] : [`${server.name} (${server.version ?? versionAtLevel(server.level)})`],
  )
  const unreported = staying.filter((server) => server.level === undefined).map(({ name }) => name)
  const remedies = [
    ...(old.length > 0 ? [`install ${firstVersionWith(level)} or newer on ${list(old)}`] : []),
    ...(unreported.length > 0 ? [`start or remove ${list(unreported)}, which has not reported its feature level`] : []),
    ...leaving.map(
      ({ name, id }) =>
        `wait until ${name} (${id}) has left, which was replaced; if its disk is gone: skein member remove ${id} --disk-lost`,
    ),
  ]
  const what = describeLevel(level)
  return failure('unimplemented', `not every server of this cluster knows ${what} yet: ${remedies.join('; ')}`)
}

/** The error for data or a backup from a cluster whose feature level this version does not support. */
export function unsupportedLevel(level: number, what: string): Failure {
  return failure(
    'data-newer',
    `${what}: the cluster uses ${describeLevel(level)}; version ${VERSION} knows up to ${MAX_SUPPORTED_LEVEL}`,
  )
}
