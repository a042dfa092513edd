/** Compares the chunks on all servers' disks with the application's objects. Each object is one chunk. */
import { DEFAULT_REPLICAS, MIN_SAFE_REPLICAS, text } from '../../platform/base/index.ts'
import type { SimServer } from '../cluster.ts'
import { FILE_BYTES, type BucketModel } from './many-objects-model.ts'

const CHUNK = /\/files\/.*\/[0-9a-f]{32}-0$/

export interface DiskChecks {
  /** Reports objects that would not survive the loss of one server. */
  unsafe(): readonly string[]
  /** Reports under- or over-replicated objects, and orphaned chunks. */
  untidy(): readonly string[]
  /** Paths of the fully replicated chunks on a server. */
  wholeOn(server: SimServer): readonly string[]
}

export function watchDisks(servers: readonly SimServer[], { files }: Pick<BucketModel, 'files'>): DiskChecks {
  /** Cache of chunk contents by file path. A chunk has the same path on all servers. */
  const contents = new Map<string, string>()

  /** Counts the durable replicas of each chunk. */
  const count = (): ReadonlyMap<string, number> => {
    const replicas = new Map<string, number>()
    for (const { disk } of servers.map(({ process }) => process))
      for (const { path } of disk.files()) {
        if (!(contents.has(path) || CHUNK.test(path)) || !disk.isDurable(path)) continue
        if (!contents.has(path)) contents.set(path, text(disk.peek(path)?.subarray(-FILE_BYTES) ?? new Uint8Array()))
        replicas.set(path, (replicas.get(path) ?? 0) + 1)
      }
    return replicas
  }

  /**
   * Finds objects with a wrong replica count. An unacknowledged upload attempt may have left a duplicate chunk, so the
   * best-replicated one counts.
   */
  const filesWith = (replicas: ReadonlyMap<string, number>, isWrong: (disks: number) => boolean): readonly string[] => {
    const best = new Map<string | undefined, number>()
    for (const [path, disks] of replicas)
      best.set(contents.get(path), Math.max(disks, best.get(contents.get(path)) ?? 0))
    const wrong = Array.from(files).filter(([, content]) => isWrong(best.get(content) ?? 0))
    return wrong
      .slice(0, 1)
      .map(([name, content]) => `${wrong.length} objects, such as ${name}, which is on ${best.get(content) ?? 0} disks`)
  }

  return {
    unsafe: () =>
      filesWith(count(), (disks) => disks < MIN_SAFE_REPLICAS).map(
        (some) => `durability: the loss of one disk could destroy ${some}`,
      ),
    untidy() {
      const replicas = count()
      const wrong = filesWith(replicas, (disks) => disks !== DEFAULT_REPLICAS)
      return [
        ...wrong.map((some) => `replicas: the number of replicas is wrong for ${some}`),
        ...(replicas.size > files.size
          ? [`orphaned-blobs: the disks have the content of ${replicas.size} objects, but there are ${files.size}`]
          : []),
      ]
    },
    wholeOn: ({ process: { disk } }) =>
      Array.from(count()).flatMap(([path, disks]) => (disks >= DEFAULT_REPLICAS && disk.isDurable(path) ? [path] : [])),
  }
}
