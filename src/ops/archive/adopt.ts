/** `skein backup adopt`: makes a stopped server's directory the writer of its store's archive, as after a restore to a time. */
import { amendLogs, readIdentity, type Identity, type StoredLogs } from '../../cluster/member/index.ts'
import { refuse, toHex } from '../../platform/base/index.ts'
import type { LogWrite } from '../../storage/wal/index.ts'
import { withLock } from './data-directory.ts'
import { LocalStateFile, readLocalState } from './local-state.ts'
import { requireFencing, withoutImage } from './mark.ts'
import { refuseCluster } from './restore.ts'
import { archiveNameOf, type ServerArchive } from './server-archive.ts'
import { revisionAfter, skipEntry } from './skip.ts'
import type { Candidate } from './succession.ts'
import { Superseded, takeOver } from './takeover.ts'
import { resultOf } from './waits.ts'
import { canAnswerProbes, needsTarget, newWriterId } from './writer-id.ts'

export type AdoptRequest = {
  /** The archives of the store's members. */
  readonly members: readonly ServerArchive[]
  readonly store: string | undefined
  readonly dataDirectory: string
  readonly onWait?: () => void
  /** Waits for a writer without `handOver`, which would otherwise refuse, and mark the target as contested. */
  readonly waitsForStop?: boolean
}

/**
 * The server's next start sends an image. Until then, and afterwards, the archive keeps the moments of the old history.
 * Resolves with the last of them.
 */
export async function adopt(request: AdoptRequest): Promise<number> {
  const { members, store, dataDirectory, onWait = () => undefined, waitsForStop = false } = request
  const [{ files }] = members as [ServerArchive]
  const { world, of } = files
  const readOwn = async (): Promise<Identity> =>
    (await resultOf<Identity | undefined>((done) => readIdentity(world, dataDirectory, done))) ??
    refuse(
      'not-found',
      `${dataDirectory} is no data directory of a server`,
      'Name the directory that has identity.json.',
    )
  // Locking would create a mistyped directory.
  await readOwn()
  await requireFencing(files)
  return withLock(world, dataDirectory, async () => {
    const identity = await readOwn()
    const archive =
      members.find(({ name }) => name === archiveNameOf(identity)) ??
      refuse(
        'data-mismatch',
        `${dataDirectory} is not of the store whose archive ${of.location} has`,
        'Give it a target of its own.',
      )
    if (identity.peers.size > 0) refuseCluster(of.location)
    const newest = (await archive.images()).at(-1)
    if (newest === undefined) throw withoutImage(of.location)
    const { head, damage } = await archive.end(newest)
    if (damage !== undefined)
      refuse('backup-damaged', damage.message, 'No record can follow a damaged one. Give this directory a new target.')
    const { owner } = head.state
    // A standby probes a writer with a full id, and would take the archive back before the operator starts the server.
    const id = waitsForStop ? newWriterId(world) : toHex(world.random.bytes(8))
    const standsBy = waitsForStop && !of.isSingleWriter && canAnswerProbes(owner) && !needsTarget(owner)
    const role: Candidate['role'] = standsBy
      ? { type: 'standby', sinceMs: world.clock.monotonicMs() }
      : { type: 'replacement' }
    let lastMs = head.state.atMs
    const known = await readLocalState(world, dataDirectory)
    const local = new LocalStateFile(world, dataDirectory, {
      ...known,
      store: store ?? known?.store,
      writers: [{ id }],
      awaitsTarget: undefined,
      supersedable: undefined,
    })
    const prepare: Parameters<typeof takeOver>[0]['prepare'] = async ({ number, state }) => {
      if (!state.isAlone) refuseCluster(of.location)
      const revision = revisionAfter(state)
      lastMs = state.atMs
      // Both are harmless if the claim fails, and must be durable if it succeeds.
      const logs = await resultOf<StoredLogs>((done) => amendLogs(world, dataDirectory, [], done))
      await resultOf((done) => amendLogs(world, dataDirectory, skipsOf(logs, revision), done))
      await local.change({ writers: [...(known?.writers ?? []), { id }] })
      return { revision, lastBreak: number + 1, logs: [] }
    }
    const ignore = async (): Promise<void> => undefined
    await takeOver({ archive, id, role, onRecord: ignore, catchUp: ignore, onWait, prepare }, head).catch(
      (error: unknown) => {
        if (!(error instanceof Superseded)) throw error
        refuse('contended', `another server has kept writing the archive in ${of.location}`, 'Stop it, and try again.')
      },
    )
    return lastMs
  })
}

/** An available space's log has no term of its own. */
function skipsOf(logs: StoredLogs, revision: number): readonly LogWrite[] {
  return logs
    .filter(({ hardState }) => hardState.term > 0)
    .map(({ group, base, termRuns, lastIndex }) => {
      const last = { index: lastIndex, term: termRuns.at(-1)?.term ?? base.term }
      return { group, entries: [skipEntry(group, last, revision)] }
    })
}
