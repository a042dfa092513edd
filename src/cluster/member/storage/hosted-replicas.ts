/**
 * Persists which space replicas this server hosts, in a small JSON file that is created on first use and replaced
 * atomically. The WAL records only the group, not which of its successive local replicas wrote the entries.
 */
import type { GroupId, MemberId, Result } from '../../../platform/base/index.ts'
import { err, failure, groupId, memberId, ok, text, utf8 } from '../../../platform/base/index.ts'
import { createSaver, type Saver } from './file-saver.ts'
import { replaceWithin, type World } from '../../../platform/world/index.ts'

export type HostedReplica = {
  readonly space: GroupId
  readonly copy: MemberId
  /** The replica is being deleted. Deletion resumes after a crash. */
  readonly isLeaving: boolean
}

export interface HostedReplicas extends Pick<Saver, 'whenIdle'> {
  readonly list: readonly HostedReplica[]
  readonly path: string
  /** Whether the file existed at startup. */
  readonly wasStored: boolean
  /** Persists the entry for a space's replica. */
  put(replica: HostedReplica, done: (saved: Result<void>) => void): void
  remove(space: GroupId, done: (saved: Result<void>) => void): void
}

const FILE = 'copies.json'
const FORMAT = 1
/** An entry has about 100 bytes, and a server may host a replica of every space and shard. */
const MAX_FILE_BYTES = 16 * 1024 * 1024

/**
 * Loads the list of hosted replicas from the data directory. Errors: those of the disk, identity-damaged, data-newer.
 */
export function openHostedReplicas(
  world: World,
  directory: string,
  done: (result: Result<HostedReplicas>) => void,
): void {
  const path = `${directory}/${FILE}`
  world.disk.readWhole(path, MAX_FILE_BYTES, (read) => {
    if (!read.ok && read.error.code !== 'not-found') return done(read)
    const parsed = read.ok ? parse(world, read.value, path) : ok([])
    done(parsed.ok ? ok(createHostedReplicas(world, path, parsed.value, read.ok)) : parsed)
  })
}

/** Replaces the list, in a directory that no server has opened. */
export function saveHostedReplicas(
  world: World,
  directory: string,
  list: readonly HostedReplica[],
  done: (saved: Result<void>) => void,
): void {
  replaceWithin(world.disk, `${directory}/${FILE}`, [serialise(world, list)], MAX_FILE_BYTES, done)
}

function createHostedReplicas(
  world: World,
  path: string,
  initial: readonly HostedReplica[],
  wasStored: boolean,
): HostedReplicas {
  let list = initial
  const saver = createSaver((done) =>
    replaceWithin(world.disk, path, [serialise(world, list)], MAX_FILE_BYTES, (saved) => {
      if (!saved.ok) world.diagnostics.log('error', 'copies-not-saved', { message: saved.error.message })
      done(saved)
    }),
  )
  const without = (space: GroupId): readonly HostedReplica[] => list.filter((entry) => entry.space !== space)
  return {
    path,
    wasStored,
    get list() {
      return list
    },
    put(replica, done) {
      list = [...without(replica.space), replica]
      saver.request(done)
    },
    remove(space, done) {
      list = without(space)
      saver.request(done)
    },
    whenIdle: saver.whenIdle,
  }
}

function serialise(world: World, list: readonly HostedReplica[]): Uint8Array {
  const replicas = list.map(({ space, copy: replica, isLeaving }) => ({ space, copy: replica.toString(16), isLeaving }))
  const fields = { format: FORMAT, copies: replicas }
  const checksum = world.checksum(utf8(JSON.stringify(fields)))
  return utf8(`${JSON.stringify({ ...fields, checksum }, undefined, 2)}\n`)
}

function parse(world: World, bytes: Uint8Array, path: string): Result<readonly HostedReplica[]> {
  const damaged = (why: string): Result<never> =>
    err(failure('identity-damaged', `the list of hosted replicas in ${path} is damaged: ${why}`))
  let json: unknown
  try {
    json = JSON.parse(text(bytes))
  } catch {
    return damaged('it is not JSON')
  }
  const { checksum, ...fields } = Object(json) as Partial<Record<string, unknown>>
  const { format, copies } = fields
  if (typeof format === 'number' && format > FORMAT)
    return err(failure('data-newer', `${path} has format ${format}; this version knows up to ${FORMAT}`))
  if (checksum !== world.checksum(utf8(JSON.stringify(fields)))) return damaged('its checksum is wrong')
  if (!Array.isArray(copies)) return damaged('it has no list of replicas')
  const list: HostedReplica[] = []
  for (const entry of copies as unknown[]) {
    const { space, copy: replica, isLeaving } = Object(entry) as Partial<Record<string, unknown>>
    const isValid =
      Number.isSafeInteger(space) && typeof replica === 'string' && /^[1-9a-f][0-9a-f]{0,15}$/.test(replica)
    if (!isValid || typeof isLeaving !== 'boolean') return damaged('a replica in it is malformed')
    list.push({ space: groupId(Number(space)), copy: memberId(BigInt(`0x${replica}`)), isLeaving })
  }
  return ok(list)
}
