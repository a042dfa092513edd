/** The start of a server without `backup` on a directory that has had it. */
import type { ArchiveSource } from '../../cluster/member/index.ts'
import { refuse, type Done } from '../../platform/base/index.ts'
import type { StartContext } from './empty-directory.ts'
import { LocalStateFile, readLocalState, withLogEnds } from './local-state.ts'
import { resultOf, settle } from './waits.ts'

/** Fails unless the operator has ended the backup, because no write of this server would reach the archive. */
export function startWithoutBackup(
  { world, options: { dataDirectory, backup } }: Pick<StartContext, 'world' | 'options'>,
  source: ArchiveSource,
  done: Done<void>,
): void {
  const start = async (): Promise<void> => {
    const state = await readLocalState(world, dataDirectory)
    if (state !== undefined) {
      // The open member may append entries even if it is refused, and the next writer must still detect a rollback.
      const writers = withLogEnds(state, source.replicas(), source.recovered)
      await new LocalStateFile(world, dataDirectory, state).change({ writers, needsBreak: true, needsImage: true })
    }
    if (state !== undefined && backup !== false)
      refuse(
        'invalid-request',
        `${dataDirectory} has continuous backup, but this server has none, so its writes would miss the archive. Set \`backup\` (--backup-to) in every process that opens the directory`,
        'To end the backup, start once with `backup: false` (--no-backup).',
      )
    return resultOf((saved) => source.setArchived(false, saved))
  }
  settle(world, start(), done)
}
