/**
 * A server's persistent identity: a small JSON file, replaced atomically. The random instance id distinguishes it from
 * a server with the same name and a wiped disk. The incarnation increases at every start. The file also records that
 * the WAL was initialized, so a missing WAL is detected as data loss. It keeps the bootstrap members; current members
 * are in the replicated state.
 */
import type { ClusterId, GroupId, MemberId, Result } from '../../../platform/base/index.ts'
import type { ClusterIdentity } from '../../../protocol/wire/index.ts'
import {
  clusterId,
  err,
  failure,
  fromHex,
  MAX_SUPPORTED_LEVEL,
  unsupportedLevel,
  memberId,
  ok,
  text,
  toHex,
  utf8,
} from '../../../platform/base/index.ts'
import { sha256 } from '@noble/hashes/sha2.js'
import { replaceWithin, type Address, type World } from '../../../platform/world/index.ts'
import { nextReserved, recordIncarnation, RESERVED_INCARNATIONS } from './incarnations.ts'

/** A member of a new cluster, as in `s1=127.0.0.1:7701`. */
export type BootstrapMember = {
  /** The server's name. */
  readonly name: string
  /** Its `HOST:PORT`, as the other members reach it. */
  readonly address: Address
}

/** A member as known at this server's first start. */
export type InitialMember = { readonly id: MemberId; readonly name: string; readonly address: Address }

/** The bootstrap information for a server with an empty data directory. */
export type BootstrapInfo = {
  readonly cluster: ClusterId
  readonly member: MemberId
  /** The cluster token if this server bootstrapped the cluster, undefined if it joined. */
  readonly token: string | undefined
  readonly joined: boolean
  /** True for a data server, until a replica of the home group has replaced its metadata feed. */
  readonly isData?: boolean
  /**
   * The feature level that the cluster reaches without an operator, if this server bootstrapped it. Undefined once it
   * has met an older server, or an older version has run on this directory.
   */
  readonly foundedLevel?: number | undefined
  readonly members: readonly InitialMember[]
  /** The members' instance ids, as the cluster reported them to a joining server. */
  readonly peers?: ReadonlyMap<MemberId, Uint8Array>
}

export type Identity = Omit<BootstrapInfo, 'members' | 'peers'> & {
  readonly name: string
  /** The instance id: 16 random bytes that identify this data directory. */
  readonly instance: Uint8Array
  readonly incarnation: bigint
  /** That of the last process on this directory. It is not stored. */
  readonly previousIncarnation?: bigint
  /** The end of the reserved incarnations (`incarnations.ts`), which is stored in the place of `incarnation`. */
  readonly reservedUpTo?: bigint
  /** Whether the home group has ever been initialized in the WAL. */
  readonly founded: boolean
  /** Whether the list of hosted replicas has ever been stored, so that a missing one is detected as data loss. */
  readonly hasHostedReplicas?: boolean
  /** This server's address at its last start. Empty if an older version wrote the identity file. */
  readonly address: Address
  /** True if this server's address has changed and the membership may still have the old one. */
  readonly hasMoved: boolean
  /** The server was removed from its cluster and never starts again. */
  readonly removed: boolean
  /**
   * True if this server started on an empty directory, and then found that its cluster knew it with another. It is
   * never allowed to start on this one again.
   */
  readonly lostDisk: boolean
  /** With `lostDisk`: no client has written to this directory, so a replacement may discard it. */
  readonly isBlank?: boolean
  /** This founder's last process met another cluster before any write, so `join` may discard the directory. */
  readonly isAbandoned?: boolean
  /** Whether a server with continuous backup has run on this directory. */
  readonly isArchived?: boolean
  /** A restore has made this directory of a single server. The first server that starts on it gives it its name. */
  readonly isUnclaimed?: boolean
  /**
   * The cluster feature level (platform/base/feature-levels.ts), including uncommitted raises. Older versions must reject this
   * directory, as they cannot read its WAL.
   */
  readonly level: number
  /** True until this server has applied that every founder has started, and was accepted by a leader. */
  readonly awaitsFounders?: boolean
  /**
   * True from the first start on a store of `LAST_UNFENCED_LEVEL` or below, until this server has handed over the writes of
   * all its replicas of available spaces that the catalogue does not list.
   */
  readonly handsOverUnlisted?: boolean
  /** The highest level that any member is known to have applied. Only in a cluster with data servers. */
  readonly appliedLevel?: number
  readonly bootstrap: readonly InitialMember[]
  /** Peers' instance ids. Each is durable before that peer's first message is answered. */
  readonly peers: ReadonlyMap<MemberId, Uint8Array>
  /** The feature level that each peer reported when it last connected. */
  readonly peerLevels: ReadonlyMap<MemberId, number>
}

export type ExpectedIdentity = {
  readonly name: string
  readonly address: Address
  readonly token: string | undefined
  readonly reservesIncarnations?: boolean
  /** Whether it is configured to found a cluster together with others. */
  readonly hasFounders?: boolean
}

export const IDENTITY_FILE = 'identity.json'
/** The identity file's content until a restore completes. */
export const RESTORING_IDENTITY = 'an unfinished restore'
const FORMAT = 2
/**
 * The identity file's format once the feature level is above 0. Versions that predate feature levels reject it as too
 * new.
 */
const FORMAT_WITH_LEVEL = 3
/** Up to this feature level, an available space's replica could accept writes after the catalogue had dropped it. */
const LAST_UNFENCED_LEVEL = 32
/** Far above the needs of the largest cluster: versions before 0.6.0 kept 60 bytes for every peer that they had met. */
const MAX_FILE_BYTES = 256 * 1024 * 1024

/** A nonzero id from the first 8 bytes of the SHA-256 of `parts`. */
function idOf(parts: readonly string[]): bigint {
  const digest = sha256(utf8(parts.map((part) => `${part.length}:${part}`).join('')))
  const id = new DataView(digest.buffer, digest.byteOffset).getBigUint64(0)
  return id === 0n ? 1n : id
}

/** Derives the cluster id from the token and member names, independent of addresses. */
export function clusterIdOf(token: string, members: readonly BootstrapMember[]): ClusterId {
  return clusterId(idOf(['skein cluster', token, ...members.map((member) => member.name).sort()]))
}

export function memberIdOf(cluster: ClusterId, name: string): MemberId {
  return memberId(idOf(['skein member', cluster.toString(16), name]))
}

/**
 * The cluster id in a space's response headers, tokens and sessions. It differs for each generation of the space and,
 * unless the space is older than the cluster's identity, between clusters with the same cluster id.
 */
export function generationIdOf(cluster: ClusterId, space: GroupId, identity: ClusterIdentity | undefined): ClusterId {
  const salt = identity !== undefined && space > identity.lastSpace ? [identity.id.toString(16)] : []
  return clusterId(idOf(['skein space', cluster.toString(16), `${space}`, ...salt]))
}

/** Reads the identity without changing it. The result is undefined if the directory has none. */
export function readIdentity(
  world: World,
  directory: string,
  done: (result: Result<Identity | undefined>) => void,
): void {
  const path = `${directory}/${IDENTITY_FILE}`
  world.disk.readWhole(path, MAX_FILE_BYTES, (read) => {
    if (read.ok) return done(parseIdentity(world, read.value, path))
    return done(read.error.code === 'not-found' ? ok(undefined) : read)
  })
}

/**
 * Loads the identity or creates it via `begin`, increments the incarnation, and persists it before `done`. Errors:
 * those of the disk and of `begin`, identity-damaged, data-newer, data-mismatch (another server or cluster token),
 * member-removed, wrong-instance.
 */
export function openIdentity(
  world: World,
  directory: string,
  expected: ExpectedIdentity,
  bootstrap: (done: (result: Result<BootstrapInfo>) => void) => void,
  done: (result: Result<Identity>) => void,
): void {
  const record = (identity: Identity & { readonly reservedUpTo: bigint }): void =>
    recordIncarnation(world, directory, identity, (recorded) => done(recorded.ok ? ok(identity) : recorded))
  const save = (identity: Identity): void => {
    if (expected.reservesIncarnations !== true)
      return saveIdentity(world, directory, identity, (saved) => done(saved.ok ? ok(identity) : saved))
    const reserving = { ...identity, reservedUpTo: identity.incarnation + RESERVED_INCARNATIONS }
    return saveIdentity(world, directory, reserving, (saved) => (saved.ok ? record(reserving) : done(saved)))
  }
  readIdentity(world, directory, (read) => {
    if (!read.ok) return done(read)
    const stored = read.value && claimed(read.value, expected)
    if (stored === undefined) {
      bootstrap((info) => {
        if (!info.ok) return done(info)
        const { members, peers = new Map<MemberId, Uint8Array>(), ...rest } = info.value
        const { name, address } = expected
        const instance = world.random.bytes(16)
        const initial = { name, address, instance, incarnation: 1n, peers, peerLevels: new Map() }
        const flags = {
          founded: false,
          hasMoved: false,
          removed: false,
          lostDisk: false,
          level: 0,
          awaitsFounders: true,
        }
        save({ ...rest, ...initial, ...flags, bootstrap: members })
      })
      return
    }
    const refused = checkIdentity(stored, expected, directory)
    if (refused !== undefined) return done(err(refused))
    const { address } = expected
    const hasMoved = stored.hasMoved || (stored.address !== '' && stored.address !== address)
    // Clients may write to this process, so the flag must be gone from the disk first.
    const { isAbandoned = false, ...kept } = stored
    const saveNext = (previousIncarnation: bigint): void =>
      save({ ...kept, previousIncarnation, incarnation: stored.incarnation + 1n, address, hasMoved })
    const reservation = { ...stored, reservedUpTo: stored.incarnation }
    nextReserved(world, directory, reservation, (next) => {
      if (!next.ok || next.value === undefined) return saveNext(stored.incarnation)
      const previousIncarnation = next.value - 1n
      if (expected.reservesIncarnations !== true || address !== stored.address || isAbandoned)
        return saveNext(previousIncarnation)
      return record({ ...reservation, previousIncarnation, incarnation: next.value })
    })
  })
}

function claimed(stored: Identity, { name, hasFounders }: ExpectedIdentity): Identity {
  if (stored.isUnclaimed !== true || hasFounders === true) return stored
  return { ...stored, isUnclaimed: false, name, bootstrap: stored.bootstrap.map((self) => ({ ...self, name })) }
}

function checkIdentity(
  stored: Identity,
  expected: ExpectedIdentity,
  directory: string,
): ReturnType<typeof failure> | undefined {
  const ofCluster = `of cluster ${stored.cluster.toString(16)}`
  // The other founders would begin an empty cluster beside this one.
  if (stored.isUnclaimed === true)
    return failure(
      'data-mismatch',
      `${directory} was restored for a single server, but this one is configured with other founders. Start it alone and let them join, or start all of them empty and restore with --whole-cluster`,
    )
  if (stored.name !== expected.name)
    return failure(
      'data-mismatch',
      `${directory} holds server ${stored.name} ${ofCluster}, but this server is configured as ${expected.name}`,
    )
  if (expected.token !== undefined && stored.token !== undefined && expected.token !== stored.token)
    return failure(
      'data-mismatch',
      `${directory} holds a server ${ofCluster}, which was created with a different cluster token`,
    )
  if (stored.removed) return removedFailure(stored, directory)
  return stored.lostDisk ? lostDiskFailure(stored, directory) : undefined
}

/** The error of a removed member, also returned on every later start. */
export function removedFailure(identity: Identity, directory: string): ReturnType<typeof failure> {
  const { name, member, cluster } = identity
  return failure(
    'member-removed',
    `${name} (member ${member.toString(16)}) was removed from cluster ${cluster.toString(16)} and cannot start on ${directory} again`,
    { member },
  )
}

/** The error of a server that lost its disk and then started on an empty directory. */
export function lostDiskFailure(identity: Identity, directory: string): ReturnType<typeof failure> {
  const { name, member, address, joined, bootstrap, isBlank = false } = identity
  const why =
    joined || bootstrap.length > 1
      ? `its cluster has run with another data directory under this name, and accepts nothing from ${directory}`
      : `the cluster that it bootstrapped continues without it, and the cluster that it has bootstrapped in ${directory} is a different one`
  const message = `${name} (member ${member.toString(16)}) has lost its disk: ${why}; it stops`
  return {
    ...failure('wrong-instance', message, { member, isBlank }),
    hint: `Start it on its old directory where that still exists. Else ${replaceMemberHint(name, address)}`,
  }
}

/** The hint for replacing a member that has lost its disk. */
export function replaceMemberHint(name: string, address: Address): string {
  return `give its place to a new one: skein member replace ${name} NEW ${address} --endpoints ANOTHER-SERVER, with any --tls-ca and --user that the cluster needs, then start NEW on an empty directory as that command says.`
}

export function saveIdentity(
  world: World,
  directory: string,
  identity: Identity,
  done: (result: Result<void>) => void,
): void {
  const fields = {
    format: identity.level > 0 ? FORMAT_WITH_LEVEL : FORMAT,
    cluster: identity.cluster.toString(16),
    member: identity.member.toString(16),
    name: identity.name,
    instance: toHex(identity.instance),
    incarnation: (identity.reservedUpTo ?? identity.incarnation).toString(),
    founded: identity.founded,
    ...(identity.hasHostedReplicas === true && { hasHostedReplicas: true }),
    joined: identity.joined,
    ...(identity.isData === true && { isData: true }),
    ...(identity.token !== undefined && { token: identity.token }),
    address: identity.address,
    ...(identity.hasMoved && { hasMoved: true }),
    removed: identity.removed,
    lostDisk: identity.lostDisk,
    ...(identity.isBlank === true && { isBlank: true }),
    ...(identity.isAbandoned === true && { isAbandoned: true }),
    ...(identity.isArchived === true && { isArchived: true }),
    ...(identity.isUnclaimed === true && { isUnclaimed: true }),
    ...(identity.level > 0 && { level: identity.level }),
    ...(identity.awaitsFounders === true && { awaitsFounders: true }),
    ...(identity.handsOverUnlisted === true && { handsOverUnlisted: true }),
    ...(identity.appliedLevel !== undefined && { appliedLevel: identity.appliedLevel }),
    ...(identity.foundedLevel !== undefined && { foundedLevel: identity.foundedLevel }),
    bootstrap: identity.bootstrap.map(({ id, name, address }) => ({ id: id.toString(16), name, address })),
    peers: Object.fromEntries([...identity.peers].map(([id, instance]) => [id.toString(16), toHex(instance)])),
    peerLevels: Object.fromEntries([...identity.peerLevels].map(([id, known]) => [id.toString(16), known])),
  }
  const json = JSON.stringify({ ...fields, checksum: checksumOf(world, fields) }, undefined, 2)
  replaceWithin(world.disk, `${directory}/${IDENTITY_FILE}`, [utf8(`${json}\n`)], MAX_FILE_BYTES, done)
}

/** Writes a placeholder identity file, so that no server starts in the directory before `saveIdentity`. */
export function reserveIdentity(world: World, directory: string, done: (result: Result<void>) => void): void {
  world.disk.replace(`${directory}/${IDENTITY_FILE}`, [utf8(`${RESTORING_IDENTITY}\n`)], done)
}

/** Checksums the identity file's fields in their written order, to detect manual edits. */
function checksumOf(world: World, fields: object): number {
  return world.checksum(utf8(JSON.stringify(fields)))
}

/** The fields of an identity file whose format is known and whose checksum is right. */
function verifiedFields(world: World, bytes: Uint8Array, path: string): Result<ReadonlyMap<string, unknown>> {
  if (text(bytes).startsWith(RESTORING_IDENTITY)) {
    const hint = 'Delete the data directory, and restore it again.'
    return err({ ...damaged(path, 'the restore into its directory was interrupted'), hint })
  }
  let json: unknown
  try {
    json = JSON.parse(text(bytes))
  } catch {
    return err(damaged(path, 'it is not JSON'))
  }
  if (typeof json !== 'object' || json === null) return err(damaged(path, 'it is not an object'))
  const fields = new Map<string, unknown>(Object.entries(json))
  const format = fields.get('format')
  if (typeof format !== 'number') return err(damaged(path, 'it has no format version'))
  if (format > FORMAT_WITH_LEVEL) {
    return err(failure('data-newer', `${path} has format ${format}; this version knows up to ${FORMAT_WITH_LEVEL}`))
  }
  const { checksum, ...rest } = Object.fromEntries(fields)
  if (checksum !== checksumOf(world, rest)) return err(damaged(path, 'its checksum is wrong'))
  return ok(fields)
}

export function parseIdentity(world: World, bytes: Uint8Array, path: string): Result<Identity> {
  const verified = verifiedFields(world, bytes, path)
  if (!verified.ok) return verified
  const fields = verified.value
  const cluster = parseId(fields.get('cluster'))
  const member = parseId(fields.get('member'))
  const name = fields.get('name')
  const instance = parseInstance(fields.get('instance'))
  const incarnation = fields.get('incarnation')
  const founded = fields.get('founded')
  const peers = fields.get('peers')
  // Identity files of format 1 lack the following fields, so they get defaults.
  const joined = fields.get('joined') ?? false
  const token = fields.get('token')
  const address = fields.get('address') ?? ''
  const removed = fields.get('removed') ?? false
  const lostDisk = fields.get('lostDisk') ?? false
  const level = fields.get('level') ?? 0
  const bootstrap = parseBootstrap(fields.get('bootstrap') ?? [])
  if (cluster === undefined || member === undefined)
    return err(damaged(path, 'the field cluster or member is not a 64-bit hex id'))
  if (typeof name !== 'string' || instance === undefined)
    return err(damaged(path, 'the field name or instance is missing'))
  if (typeof incarnation !== 'string' || !/^\d{1,19}$/.test(incarnation))
    return err(damaged(path, 'the field incarnation is not a number'))
  if (typeof founded !== 'boolean') return err(damaged(path, 'the field founded is not a boolean'))
  if (typeof joined !== 'boolean' || typeof removed !== 'boolean' || typeof lostDisk !== 'boolean')
    return err(damaged(path, 'the field joined, removed or lostDisk is not a boolean'))
  if (typeof address !== 'string' || (token !== undefined && typeof token !== 'string'))
    return err(damaged(path, 'the field address or token is not a string'))
  if (typeof level !== 'number' || !Number.isSafeInteger(level) || level < 0)
    return err(damaged(path, 'the field level is not a number'))
  if (level > MAX_SUPPORTED_LEVEL) return err(unsupportedLevel(level, path))
  if (bootstrap === undefined) return err(damaged(path, 'the field bootstrap is not a list of members'))
  if (typeof peers !== 'object' || peers === null) return err(damaged(path, 'the field peers is not an object'))
  const known = parsePeers(peers, fields.get('peerLevels') ?? {}, path)
  if (!known.ok) return known
  return ok({
    cluster: clusterId(cluster),
    member: memberId(member),
    name,
    instance,
    incarnation: BigInt(incarnation),
    founded,
    joined,
    ...optionalFields(fields),
    // Earlier releases left level 0 only once every founder had started. It has no available spaces.
    awaitsFounders: fields.get('awaitsFounders') === true || level === 0,
    handsOverUnlisted: fields.get('handsOverUnlisted') === true || (level > 0 && level <= LAST_UNFENCED_LEVEL),
    token,
    address,
    hasMoved: fields.get('hasMoved') === true,
    removed,
    lostDisk,
    level,
    bootstrap,
    ...known.value,
  })
}

/** The fields that only some servers write, and that older versions ignore. */
const optionalFields = (
  fields: ReadonlyMap<string, unknown>,
): Pick<
  Identity,
  | 'isData'
  | 'hasHostedReplicas'
  | 'appliedLevel'
  | 'foundedLevel'
  | 'isBlank'
  | 'isAbandoned'
  | 'isArchived'
  | 'isUnclaimed'
> => ({
  ...(fields.get('isUnclaimed') === true && { isUnclaimed: true }),
  ...(fields.get('isArchived') === true && { isArchived: true }),
  ...(fields.get('isData') === true && { isData: true }),
  ...(fields.get('isAbandoned') === true && { isAbandoned: true }),
  ...(fields.get('isBlank') === true && { isBlank: true }),
  ...(fields.get('hasHostedReplicas') === true && { hasHostedReplicas: true }),
  ...(Number.isSafeInteger(fields.get('appliedLevel')) && { appliedLevel: Number(fields.get('appliedLevel')) }),
  ...(Number.isSafeInteger(fields.get('foundedLevel')) && { foundedLevel: Number(fields.get('foundedLevel')) }),
})

function parsePeerLevels(value: unknown): ReadonlyMap<MemberId, number> | undefined {
  const levels = new Map<MemberId, number>()
  for (const [key, level] of Object.entries(Object(value) as object)) {
    const id = parseId(key)
    if (id === undefined || !Number.isSafeInteger(level)) return undefined
    levels.set(memberId(id), Number(level))
  }
  return levels
}

function parsePeers(peers: object, levels: unknown, path: string): Result<Pick<Identity, 'peers' | 'peerLevels'>> {
  const known = new Map<MemberId, Uint8Array>()
  for (const [key, value] of Object.entries(peers)) {
    const id = parseId(key)
    const peerInstance = parseInstance(value)
    if (id === undefined || peerInstance === undefined) return err(damaged(path, `peer ${key} is malformed`))
    known.set(memberId(id), peerInstance)
  }
  const peerLevels = parsePeerLevels(levels)
  if (peerLevels === undefined)
    return err(damaged(path, 'the field peerLevels does not map member ids to feature levels'))
  return ok({ peers: known, peerLevels })
}

function parseBootstrap(value: unknown): readonly InitialMember[] | undefined {
  if (!Array.isArray(value)) return undefined
  const members: InitialMember[] = []
  for (const entry of value as unknown[]) {
    const { id, name, address } = Object(entry) as Partial<Record<string, unknown>>
    const parsed = parseId(id)
    if (parsed === undefined || typeof name !== 'string' || typeof address !== 'string') return undefined
    members.push({ id: memberId(parsed), name, address })
  }
  return members
}

function parseId(value: unknown): bigint | undefined {
  if (typeof value !== 'string' || !/^[0-9a-f]{1,16}$/.test(value)) return undefined
  const id = BigInt(`0x${value}`)
  return id === 0n ? undefined : id
}

function parseInstance(value: unknown): Uint8Array | undefined {
  const bytes = typeof value === 'string' ? fromHex(value) : undefined
  return bytes?.length === 16 ? bytes : undefined
}

function damaged(path: string, why: string): ReturnType<typeof failure> {
  return failure('identity-damaged', `the identity file ${path} is damaged: ${why}`)
}
