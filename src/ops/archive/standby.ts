/**
 * A directory whose server has closed its archive with `handOver`, or was displaced with nothing to lose. If another
 * server has written since, the directory is only out of date: it follows that server, and takes over when it ends.
 */
import { amendLogs, type StoredLogs } from '../../cluster/member/index.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { withLock } from './data-directory.ts'
import type { StartContext } from './empty-directory.ts'
import { readLocalState, type LocalState, type Supersedable } from './local-state.ts'
import type { ServerArchive } from './server-archive.ts'
import { REQUEST_WAIT_MS } from './succession.ts'
import { soleMember, survey } from './survey.ts'
import { TargetFiles } from './target-files.ts'
import { failureOf, resultOf, sleep } from './waits.ts'

const POLL_MS = 200

export type Standing =
  /** The start decides by the archive's owner, as for any directory. */
  { readonly type: 'ordinary' } | { readonly type: 'current' | 'superseded'; readonly note: Supersedable }

/** Changes nothing. Throws if the target stays down. */
export async function standingOf({ world, options, target }: StartContext): Promise<Standing> {
  const { dataDirectory } = options
  if ((await readLocalState(world, dataDirectory))?.supersedable === undefined) return { type: 'ordinary' }
  return withLock(world, dataDirectory, async () => {
    const local = await readLocalState(world, dataDirectory)
    const note = local?.supersedable
    if (local === undefined || note === undefined) return { type: 'ordinary' }
    // A run without `backup`, or of the previous release, keeps the note and appends to the logs.
    const logs = await resultOf<StoredLogs>((done) => amendLogs(world, dataDirectory, [], done))
    if (logs.some(({ group, lastIndex }) => lastIndex > (note.logEnds[group] ?? 0))) return { type: 'ordinary' }
    const found = await survey(new TargetFiles(world, target)).catch(explainOutage)
    const isOwnStore = found.mark.type === 'used' && found.mark.store === local.store
    const archive = isOwnStore ? soleMember(found)?.archive : undefined
    const isTaken = archive !== undefined && (await hasSuccessor(archive, local, note).catch(explainOutage))
    return { type: isTaken ? 'superseded' : 'current', note }
  })
}

/** A server that has asked for the archive gets the time to claim it. */
async function hasSuccessor(archive: ServerArchive, { writers }: LocalState, note: Supersedable): Promise<boolean> {
  const { world } = archive.files
  const untilMs = world.clock.monotonicMs() + (note.isAwaited ? REQUEST_WAIT_MS : 0)
  for (; ; await sleep(world, POLL_MS)) {
    const head = await archive.head(await archive.images())
    if (head === undefined) return false
    if (writers.every(({ id }) => id !== head.state.owner)) return head.number > note.record
    if (world.clock.monotonicMs() >= untilMs) return false
  }
}

function explainOutage(error: unknown): never {
  if (!(error instanceof SkeinError) || !error.retryable) throw error
  const message = `cannot start: another server may have taken over the archive, and ${error.message}`
  throw new SkeinError({
    ...failureOf(error),
    ...failure('unreachable', message),
    hint: 'Start it again once the target answers.',
  })
}
