/**
 * Durability check for immutable objects: from the upload's acknowledgement on, two servers must hold the chunk durably
 * at all times, so disks are polled throughout the run. So must they hold a pack, while any pointer leads into it.
 * Excused are replicas destroyed by a fault, until repaired, and periods in which all servers but one are drained.
 */
import { text, utf8 } from '../../platform/base/index.ts'
import type { SimServer } from '../cluster.ts'
import type { Stage } from '../run-case.ts'

/** Object size, above the inline limit. Smaller objects are stored in the metadata, which other checks cover. */
const SIZE_BYTES = 66_000
const POLL_MS = 50
const SAFE_REPLICAS = 2
/** For this long after all servers but one were drained, deleting an object's second replica is not a violation. */
const EMPTIED_MS = 10_000
/** A pack's first pointer is committed within this time of its write, or never. */
const PACK_COMMIT_MS = 30_000
/** Size of the checksum at the start of a chunk. */
const CHECK_BYTES = 4
export const CHUNK: RegExp = /\/files\/.*\/[0-9a-f]{32}-\d+$/

export interface DurabilityCheck {
  readonly count: number
  /** The number of packs that were checked. */
  packs(): number
  readonly problems: readonly string[]
  /** Returns the path and body for an object of this name. */
  draft(name: string): { readonly path: string; readonly body: Uint8Array }
  /** Records that an object's upload was acknowledged, so it must be durable from now on. */
  answered(name: string): void
  stop(): void
}

/**
 * A chunk's replicas. `holders` maps each server with one to its disk's loss count at that time. `taken` counts
 * replicas that faults destroyed since there were last two.
 */
type ChunkReplicas = { readonly holders: Map<SimServer, number>; taken: number }

export function createDurabilityCheck({ simulation, cluster }: Pick<Stage, 'simulation' | 'cluster'>): DurabilityCheck {
  /**
   * The chunks of each object. An unacknowledged upload attempt may have left an extra one, garbage-collected later.
   */
  const objects = new Map<string, ReadonlyMap<string, ChunkReplicas>>()
  const problems: string[] = []
  let isStopped = false
  let emptiedMs = Number.NEGATIVE_INFINITY

  /** The only chunk of each pack. Undefined once its violation is reported. */
  const packs = new Map<string, ReadonlyMap<string, ChunkReplicas> | undefined>()
  const lastLosses = new Map<SimServer, { readonly losses: number; readonly atMs: number }>()

  /** Returns false after reporting a violation of what `promise` describes. */
  const isDurable = (promise: string, chunks: ReadonlyMap<string, ChunkReplicas>): boolean => {
    let most = 0
    for (const [path, copies] of chunks) {
      count(cluster.servers, path, copies, simulation.nowMs - emptiedMs <= EMPTIED_MS)
      most = Math.max(most, copies.holders.size + copies.taken)
    }
    if (most >= SAFE_REPLICAS) return true
    const left = Array.from(chunks.values()).flatMap(({ holders }) => Array.from(holders.keys(), (one) => one.name))
    const where = left.length === 0 ? 'on no disk' : `only on the disk of ${left.join()}`
    problems.push(`durability: ${Math.round(simulation.nowMs)} ms: ${promise}, and it is ${where}`)
    return false
  }
  const look = (name: string, chunks: ReadonlyMap<string, ChunkReplicas>): void => {
    if (!isDurable(`the upload of ${name} was answered`, chunks)) objects.delete(name)
  }
  /** A fault may have destroyed a replica of a pack between its write and the first look at it. */
  const recentlyLostDisks = (): number => {
    for (const server of cluster.servers) {
      const { losses } = server.process.disk
      if (losses > (lastLosses.get(server)?.losses ?? 0)) lastLosses.set(server, { losses, atMs: simulation.nowMs })
    }
    return Array.from(lastLosses.values()).filter(({ atMs }) => simulation.nowMs - atMs <= PACK_COMMIT_MS).length
  }
  const lookAtPacks = (): void => {
    const taken = recentlyLostDisks()
    for (const id of cluster.packCounts.liveIds()) {
      if (!packs.has(id)) packs.set(id, new Map([[pathOfPack(cluster.servers, id), { holders: new Map(), taken }]]))
      const chunks = packs.get(id)
      if (chunks !== undefined && !isDurable(`a pointer leads into the pack ${id}`, chunks)) packs.set(id, undefined)
    }
  }
  const lookAgain = (): void => {
    if (isStopped) return
    if (cluster.ableServers() < SAFE_REPLICAS) emptiedMs = simulation.nowMs
    for (const [name, chunks] of objects) look(name, chunks)
    lookAtPacks()
    simulation.at(simulation.nowMs + POLL_MS, lookAgain)
  }
  simulation.at(POLL_MS, lookAgain)

  return {
    get count() {
      return objects.size
    },
    packs: () => packs.size,
    problems,
    draft: (name) => ({ path: `kept/${name}`, body: utf8(`${name} `.repeat(SIZE_BYTES / name.length)) }),
    answered(name) {
      const chunks = new Map(chunksOf(cluster.servers, name).map((path) => [path, { holders: new Map(), taken: 0 }]))
      objects.set(name, chunks)
      look(name, chunks)
    },
    stop: () => void (isStopped = true),
  }
}

/**
 * Returns the paths of the chunks whose content starts with this object name. A chunk has the same path on every
 * server.
 */
function chunksOf(servers: readonly SimServer[], name: string): readonly string[] {
  const begin = `${name} `
  const paths = servers.flatMap(({ process: { disk } }) =>
    disk.files().flatMap(({ path }) => {
      const bytes = CHUNK.test(path) ? disk.peek(path) : undefined
      return bytes !== undefined && text(bytes.subarray(CHECK_BYTES, CHECK_BYTES + begin.length)) === begin
        ? [path]
        : []
    }),
  )
  return [...new Set(paths)]
}

/** Empty if no server has the pack. */
function pathOfPack(servers: readonly SimServer[], id: string): string {
  const files = servers.flatMap(({ process }) => process.disk.files())
  return files.find(({ path }) => path.endsWith(`/${id}-0`))?.path ?? ''
}

/** Updates a chunk's replica count. `isExcused`: no server was eligible for a second replica, so one is enough. */
function count(servers: readonly SimServer[], path: string, copies: ChunkReplicas, isExcused: boolean): void {
  const { holders } = copies
  for (const server of servers) {
    const { disk } = server.process
    const before = holders.get(server)
    const has = !server.removed && server.member?.isOut !== true && disk.isDurable(path)
    if (has && before === undefined) holders.set(server, disk.losses)
    if (has || before === undefined) continue
    holders.delete(server)
    // A server can store chunks long after a fault has damaged its disk, and then be replaced for that damage.
    const isLostToDamage = server.member?.isOut === true && disk.isDamaged
    if (disk.losses > before || isLostToDamage || isExcused) copies.taken++
  }
  if (holders.size >= SAFE_REPLICAS) copies.taken = 0
  else if (isExcused && holders.size > 0) copies.taken = Math.max(copies.taken, SAFE_REPLICAS - holders.size)
}
