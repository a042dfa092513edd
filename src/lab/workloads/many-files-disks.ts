/** Compares the disks of all servers with the files that an application has. Each file is one chunk. */
import { DEFAULT_COPIES, SAFE_COPIES, text } from '../../base/index.ts'
import type { SimServer } from '../cluster.ts'
import { FILE_BYTES, type Stock } from './many-files-stock.ts'

const CHUNK = /\/files\/.*\/[0-9a-f]{32}-0$/

export interface StockOnDisks {
  /** Describes the files that would not outlive the loss of any one server. */
  unsafe(): readonly string[]
  /** Describes the files that have more or fewer copies than they should, and content that no file has. */
  untidy(): readonly string[]
  /** Returns the paths of the chunks on a server that have all their copies. */
  wholeOn(server: SimServer): readonly string[]
}

export function watchDisks(servers: readonly SimServer[], { files }: Pick<Stock, 'files'>): StockOnDisks {
  /** The content of each chunk by its path, which is the same on all servers. */
  const contents = new Map<string, string>()

  /** Counts for each chunk the disks on which a loss of power would leave it. */
  const count = (): ReadonlyMap<string, number> => {
    const copies = new Map<string, number>()
    for (const { disk } of servers.map(({ process }) => process))
      for (const { path } of disk.files()) {
        if (!(contents.has(path) || CHUNK.test(path)) || !disk.isDurable(path)) continue
        if (!contents.has(path)) contents.set(path, text(disk.peek(path)?.subarray(-FILE_BYTES) ?? new Uint8Array()))
        copies.set(path, (copies.get(path) ?? 0) + 1)
      }
    return copies
  }

  /** An attempt that was not answered may have left a second chunk with the same content, so the best one counts. */
  const filesWith = (copies: ReadonlyMap<string, number>, isWrong: (disks: number) => boolean): readonly string[] => {
    const best = new Map<string | undefined, number>()
    for (const [path, disks] of copies) best.set(contents.get(path), Math.max(disks, best.get(contents.get(path)) ?? 0))
    const wrong = Array.from(files).filter(([, content]) => isWrong(best.get(content) ?? 0))
    return wrong
      .slice(0, 1)
      .map(([name, content]) => `${wrong.length} files, such as ${name}, which is on ${best.get(content) ?? 0} disks`)
  }

  return {
    unsafe: () =>
      filesWith(count(), (disks) => disks < SAFE_COPIES).map((some) => `outlives: one loss could take ${some}`),
    untidy() {
      const copies = count()
      const wrong = filesWith(copies, (disks) => disks !== DEFAULT_COPIES)
      return [
        ...wrong.map((some) => `copies: the number of copies is wrong for ${some}`),
        ...(copies.size > files.size
          ? [`parts: the disks have the content of ${copies.size} files, and there are ${files.size}`]
          : []),
      ]
    },
    wholeOn: ({ process: { disk } }) =>
      Array.from(count()).flatMap(([path, disks]) => (disks >= DEFAULT_COPIES && disk.isDurable(path) ? [path] : [])),
  }
}
