/**
 * A restore that is killed and forgotten until the end of the run. Everything else must make progress beside it, and the
 * check `unfinished` demands that backups, pruning and `doctor` know of it.
 */
import { MARKER_KEY } from '../../../ops/backup/formats/index.ts'
import { listSnapshots, prune, type SaveReport } from '../../../ops/backup/index.ts'
import { completeBackup, type OperatorBackups, type SavedKind } from './backup-model.ts'
import type { Command } from './command.ts'
import { consult } from './operator-doctor.ts'
import type { OperatorStage } from './operator.ts'
import { eventually, hasCode } from './retry.ts'

export type RestoredSpace = { readonly name: string; readonly kind: SavedKind }

const FIRST_KILL_STEP = 4
const LAST_KILL_STEP = 30
const MAX_STRIDE = 2
/** For the last request of the killed command to arrive, and for replicas to converge. */
const SETTLE_MS = 5_000

async function isUnfinished({ client, insist }: OperatorStage, { name, kind }: RestoredSpace): Promise<boolean> {
  const readMarker = async (): Promise<unknown> => {
    if (kind === 'available') return client.space(name, { kind }).register(MARKER_KEY).get()
    return (kind === 'sharded' ? client.space(name, { kind }) : client.space(name)).get(MARKER_KEY)
  }
  return insist(async () => {
    try {
      return (await readMarker()) !== undefined
    } catch (error) {
      if (!hasCode(error, 'restoring', 'space-unknown')) throw error
      return error.code === 'restoring'
    }
  })
}

/** Kills the restore later and later, until it leaves the space unfinished or succeeds. */
export async function abandonRestore(
  operator: OperatorStage,
  command: Command<void>,
  space: RestoredSpace,
): Promise<void> {
  for (let step = FIRST_KILL_STEP; step < LAST_KILL_STEP; step += 1 + Math.floor(operator.draw('stride') * MAX_STRIDE))
    if ((await operator.abandon(command, step)) || (await isUnfinished(operator, space))) return
}

/** Runs the nightly jobs and `doctor`, once the faults have healed. Resolves with false if the restore cannot resume. */
export async function checkAbandoned(
  operator: OperatorStage,
  backups: OperatorBackups,
  { snapshot, space }: { readonly snapshot: SaveReport; readonly space: RestoredSpace },
): Promise<boolean> {
  const { stage, perform, report, count } = operator
  await stage.simulation.sleep(SETTLE_MS)
  if (!(await isUnfinished(operator, space))) return true
  count(`${space.kind}Abandoned`)

  const nightly = await completeBackup(operator, backups)
  if (nightly === undefined) return false
  if (nightly.manifest.staleSpaces?.some(({ name }) => name === space.name) !== true)
    report(`unfinished: the snapshot ${nightly.name} has the half-restored ${space.name} as complete`)
  const options = { beforeMs: nightly.manifest.endedMs + 1, owner: 'the operator' }
  await perform({
    title: 'backup prune DIR --keep 0',
    isAuxiliary: true,
    run: async (process) => backups.within(process, async (context) => prune(context, options)),
    retries: ({ code }) => code === 'data-in-use',
  })
  const isKept = (await listSnapshots(backups.context)).includes(snapshot.name)
  if (!isKept) report(`unfinished: the prune has deleted ${snapshot.name}, from which ${space.name} is being restored`)

  const isNamed = await eventually(stage, async () => {
    const findings = (await consult(operator, stage.cluster)) ?? []
    return findings.some(({ code, what }) => code === 'restore-unfinished' && what.includes(space.name))
  })
  if (!isNamed) report(`unfinished: doctor does not name the restore of ${space.name}`)
  return isKept
}
