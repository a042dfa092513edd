/** How a restore reads a backup: one interface to a file, a directory of files, and a snapshot of a target. */
import { refuse } from '../../platform/base/index.ts'
import type { MissingPart } from '../../protocol/wire/index.ts'
import type { EtcdSummary } from '../../replication/replica/index.ts'
import { readSpace, type BackupContext, type ChosenSnapshot, type Manifest } from '../backup/index.ts'
import type { OnProgress } from './space-backup.ts'

/** The summary of an etcd snapshot or data directory. */
export type EtcdFileSummary = EtcdSummary & { readonly kind: 'snapshot' | 'data directory'; readonly sizeBytes: number }

/** `file` is a path on the `World`'s disk. */
export type UseFile<T> = (file: string, etcd?: EtcdFileSummary) => Promise<T>

export interface SavedSpaces {
  /** Set for a rescue backup, with the parts of the cluster that it does not even list. */
  readonly rescue?: { readonly lacks: readonly MissingPart[] }
  /** Set by `withQueuesPaused`. */
  readonly pausesQueues?: boolean
  /** The names of the saved spaces except `default`. */
  others(warn: (line: string) => void): readonly string[]
  /** Whether the backup has a separate file for the space. */
  has(name: string): boolean
  /** Where the space's backup is, for messages. */
  placeOf(name: string): string
  /** Calls `use` with the path of a space's backup in Skein's format. It may be deleted afterwards. */
  withFile<T>(name: string, use: UseFile<T>, onProgress?: OnProgress): Promise<T>
}

/** Keeps a download in a temporary file while `use` runs, because a restore reads it several times. */
export type WithScratchFile = <T>(parts: AsyncIterable<Uint8Array>, use: UseFile<T>) => Promise<T>

export function spacesInSnapshot(
  context: BackupContext,
  { name: snapshot, manifest }: ChosenSnapshot,
  withScratchFile: WithScratchFile,
): SavedSpaces {
  const names = manifest.spaces.map(({ name }) => name)
  return {
    ...(manifest.isRescue === true && { rescue: { lacks: partsMissingFrom(manifest) } }),
    others: () => names.filter((name) => name !== 'default').toSorted(),
    has: (name) => names.includes(name),
    placeOf: () => `the snapshot ${snapshot}`,
    async withFile(name, use, onProgress) {
      const space =
        manifest.spaces.find((one) => one.name === name) ??
        refuse('not-found', `the backup ${snapshot} has no such space: ${name}`, `It has: ${names.join(', ')}`)
      const download = async function* (): AsyncGenerator<Uint8Array> {
        let doneBytes = 0
        for await (const piece of readSpace(context, space)) {
          doneBytes += piece.length
          onProgress?.('reading', doneBytes, space.sizeBytes)
          yield piece
        }
      }
      return withScratchFile(download(), use)
    },
  }
}

function partsMissingFrom({ staleSpaces = [], files }: Manifest): readonly MissingPart[] {
  const lost = new Set(staleSpaces.filter(({ from }) => from === 'nowhere').map(({ name }) => name))
  const spaces = Array.from(lost, (name): MissingPart => ({ type: 'space', name }))
  return files === undefined ? [...spaces, { type: 'objects' }] : spaces
}
