/**
 * `skein undo`: the operator damages keys by mistake, and reverts them together with those of a running workload. The
 * model predicts the operator's own keys exactly, and the workload's checker allows for the undo.
 */
import { connectClient, type CallReport, type Client, type PastChange, type UndoneKey } from '../../../client/index.ts'
import { text } from '../../../platform/base/index.ts'
import type { CommandProcess } from './command-process.ts'
import type { Command } from './command.ts'
import { undoQueueMistake } from './guarded-queue.ts'
import { type MixedOperator, type OperatorStage, spaceOf } from './operator.ts'
import { hasCode } from './retry.ts'
import { createUndoModel, describeKey, differingKeys, type KeyStates, type UndoModel } from './undo-model.ts'
import { CONFIG_PREFIX } from './workload-config.ts'
import type { UndoWindow } from './workload.ts'

type Mistake = {
  readonly prefix: string
  /** The prefix of the model's keys, within `prefix`. */
  readonly ownPrefix: string
  /** For an undo to a time, 0: only the servers know its revision. */
  readonly revision: number
  readonly since: Date | undefined
  readonly untilRevision: number
  readonly includeLeased: boolean
  readonly model: UndoModel
  readonly damaged: KeyStates
  readonly expected: KeyStates
  readonly undoWindow: UndoWindow | undefined
}

/** How long the workload continues between the two revisions, and then until the undo. */
const MAX_WINDOW_MS = 1_500
const MAX_DELAY_MS = 600
const STEPS = 8
const QUEUE_MISTAKE_CHANCE = 0.3
const BY_TIME_CHANCE = 0.4
/** Longer than the resolution of timestamps, so that the mistake gets a later one than the keys. */
const QUIET_MS = 1_200

export const UNDO: MixedOperator = {
  name: 'undo',
  weight: 3,
  rounds: 2,
  needsOneOf: ['config', 'queue'],
  start: (operator) => ({
    async act(round) {
      // A full space refuses the mistake itself.
      const mistake = await makeMistake(operator, round).catch((error: unknown) => {
        if (!hasCode(error, 'quota-exceeded')) throw error
      })
      if (mistake === undefined) return operator.skip('the space is full')
      await operator.stage.simulation.sleep(operator.draw('delay') * MAX_DELAY_MS)
      const result = await operator.perform(undoCommand(operator, mistake))
      if (result.type === 'done') mistake.undoWindow?.done?.(mistake.revision, mistake.untilRevision)
      if (result.type === 'refused' && hasCode(result.error, 'quota-exceeded', 'compacted'))
        operator.skip(result.error.code)
      if (operator.draw('queue') < QUEUE_MISTAKE_CHANCE) await undoQueueMistake(operator, `ledger-${round}`)
    },
  }),
}

async function makeMistake(operator: OperatorStage, round: number): Promise<Mistake> {
  const { stage, client, shared, workloads, draw, pick, insist, count } = operator
  const space = spaceOf(client, shared.name)
  const candidates = workloads.flatMap(({ revertible }) => revertible ?? [])
  const target = candidates.length === 0 ? undefined : pick('target', candidates)
  const prefix = target?.prefix ?? CONFIG_PREFIX
  const ownPrefix = `${prefix}round-${round}/`
  const model = createUndoModel(operator, space, ownPrefix)
  const revisionNow = async (): Promise<number> =>
    (await insist(async () => space.range({ key: ownPrefix }))).header?.revision ?? 0

  // The queue's checker must know the revision in advance.
  const isByTime = prefix === CONFIG_PREFIX && draw('by time') < BY_TIME_CHANCE

  await model.create()
  const old = await model.read()
  if (isByTime) await stage.simulation.sleep(QUIET_MS)
  const undoWindow = target?.mark()
  const revision = await revisionNow()
  await insist(async () => undoWindow?.from?.(space, revision))
  await model.damage()
  await stage.simulation.sleep(draw('window') * MAX_WINDOW_MS)
  const damaged = await model.read()
  const untilRevision = await revisionNow()
  undoWindow?.until(untilRevision)
  const includeLeased = draw('leased') < 0.6
  const logged =
    isByTime && !hasClockStalled(stage) ? await findTimeInLog(operator, model, ownPrefix, revision) : undefined
  if (logged !== undefined) count('byTime')
  const point = { revision: logged === undefined ? revision : 0, since: logged?.since, untilRevision }
  const expected = model.expected(logged?.old ?? old, damaged, includeLeased)
  return { prefix, ownPrefix, ...point, includeLeased, model, damaged, expected, undoWindow }
}

/** Under a frozen clock the mistake may get the same time as the last good write. */
const hasClockStalled = ({ simulation: { nowMs }, cluster }: OperatorStage['stage']): boolean =>
  cluster.servers.some(({ process }) => nowMs - process.clock.localMs(nowMs) > QUIET_MS / 2)

/**
 * Finds the time of the last good write, as an operator does with `skein log`. An undo to that time must revert what
 * `skein log --since` lists. Undefined if the history has no such time or changes.
 */
async function findTimeInLog(
  { client, shared, insist }: OperatorStage,
  model: UndoModel,
  prefix: string,
  goodRevision: number,
): Promise<{ readonly since: Date; readonly old: KeyStates } | undefined> {
  const log = async (options: { readonly since?: Date }): Promise<readonly PastChange[]> =>
    insist(async () => {
      const changes: PastChange[] = []
      for await (const change of spaceOf(client, shared.name).history({ prefix, ...options })) changes.push(change)
      return changes
    })
  try {
    const timeMs = (await log({})).findLast(({ kv }) => kv.modRevision <= goodRevision)?.timeMs
    if (timeMs === undefined) return undefined
    const since = new Date(timeMs)
    const [first] = await log({ since })
    return first && { since, old: await model.read(first.kv.modRevision - 1) }
  } catch (error) {
    if (!hasCode(error, 'compacted')) throw error
    return undefined
  }
}

function undoCommand({ mix, shared }: OperatorStage, mistake: Mistake): Command<readonly UndoneKey[]> {
  const { prefix, ownPrefix, revision, since, untilRevision, includeLeased, model, damaged, expected } = mistake
  const to = since === undefined ? `--to-rev ${revision}` : `--to ${since.toISOString()}`
  /** Whether a real run has pinned the history and then read it. */
  let hasPinned = false

  const undo = async ({ world, options }: CommandProcess, dryRun: boolean): Promise<readonly UndoneKey[]> => {
    const keys: UndoneKey[] = []
    let isPinRefused = false
    const onCall = (call: CallReport): void => {
      options.onCall?.(call)
      isPinRefused ||= hasCode(call.error, 'quota-exceeded', 'disk-full')
      hasPinned ||= !dryRun && !isPinRefused && call.method === 'KV/Range' && call.error === undefined
    }
    const onKey = (key: UndoneKey): void => {
      if (text(key.key).startsWith(ownPrefix)) keys.push(key)
    }
    const space: Client = spaceOf(connectClient(world, { ...options, onCall }), shared.name)
    await space.undo({ prefix, ...(since ? { since } : { revision }), untilRevision, includeLeased, dryRun, onKey })
    return keys
  }

  return {
    title: `undo --prefix ${prefix} ${to} --until-rev ${untilRevision}${includeLeased ? ' --include-leased' : ''}`,
    steps: STEPS,
    run: async (process) => undo(process, false),
    dryRun: async (process) => undo(process, true),
    predicted: (keys) => keys.map(({ key, action, outcome }) => `${text(key)} ${action} ${outcome}`).join('\n'),
    allows(error) {
      const mayBeCompacted =
        mix.retentionMs !== undefined || mix.operators.includes('quota') || shared.compactedRevision > revision
      if (error.code === 'compacted') return mayBeCompacted && 'race'
      return error.code === 'quota-exceeded' && mix.operators.includes('quota') && 'race'
    },
    state: async () => Array.from(await model.read(), ([key, { modRevision }]) => `${key} ${modRevision}`).join('\n'),
    async checkDone(keys, isFirst) {
      const found = await model.read()
      const [wrong] = differingKeys(found, expected)
      if (wrong !== undefined)
        return [`${wrong} is ${describeKey(found.get(wrong))}, not ${describeKey(expected.get(wrong))}`]
      const listed = new Set(keys.flatMap(({ key, outcome }) => (outcome === 'reverted' ? [text(key)] : [])))
      const unlisted = isFirst ? differingKeys(damaged, expected).find((key) => !listed.has(key)) : undefined
      return unlisted === undefined ? [] : [`${unlisted} was reverted, and is not listed`]
    },
    async checkUnharmed(error) {
      const found = await model.read()
      const changed = new Set(differingKeys(found, damaged))
      const left = differingKeys(found, expected)
      const torn = left.find((key) => changed.has(key))
      if (torn !== undefined) return [`${torn} is ${describeKey(found.get(torn))}, which it was at neither revision`]
      const isProtected = hasPinned && shared.compactedRevision <= revision
      const isLost = error?.code === 'compacted' && isProtected && left.length > 0
      return isLost ? [`${left.length} keys are not reverted yet, and their pinned history was compacted`] : []
    },
  }
}
