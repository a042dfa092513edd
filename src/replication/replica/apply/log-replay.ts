/**
 * Applies a group's committed entries from the WAL without a replica, so nothing is proposed and no term begins. A restore
 * uses it while another server still extends those logs.
 */
import { memberId, ok, spaceId, term, type Done, type GroupId, type LogIndex } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { Config } from '../../../raft/index.ts'
import type { Catalogue } from '../spaces/catalogue.ts'
import type { GroupLevels } from '../types.ts'
import type { ApplierEnvironment, ApplierOptions } from './apply-command.ts'
import { createApplier } from './applier.ts'

const NO_CONFIG: Config = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
const NO_PEERS: GroupLevels = { of: () => undefined, hasReported: () => false, inForce() {} }
const ignore = (): undefined => undefined

export interface LogReplay {
  readonly catalogue: Pick<Catalogue, 'spaces' | 'isReserved'>
  /** The WAL must have the entries. One call at a time. Errors: those of a checkpoint. */
  applyThrough(index: LogIndex, done: Done<void>): void
  close(): void
}

/** `home` has the catalogue that lists the group. It is undefined for the home group itself. */
export function openLogReplay(
  world: World,
  { engine, log }: Pick<ApplierEnvironment, 'engine' | 'log'>,
  group: GroupId,
  home: LogReplay['catalogue'] | undefined,
): LogReplay {
  const part = home?.spaces.find(({ number }) => number === group)?.part
  const options: ApplierOptions = {
    group,
    space: spaceId(group),
    // No proposal is this process's own.
    self: memberId(1n),
    incarnation: -1n,
    raft: { electionTimeoutMs: 0 },
    keepEntries: 0,
    maxHeldLogBytes: 0,
    isReserved: home?.isReserved(group),
    ...(part && { bounds: part, isChild: part.cutFrom !== undefined }),
  }
  let goal: { readonly index: LogIndex; readonly done: Done<void> } | undefined
  let isScheduled = false

  const finish: Done<void> = (result) => {
    const { done } = goal ?? {}
    goal = undefined
    done?.(result)
  }
  const turn = (): void => {
    isScheduled = false
    if (goal === undefined) return
    if (applier.appliedIndex >= goal.index) return finish(ok())
    if (engine.underPressure) return engine.checkpoint((saved) => (saved.ok ? wake() : finish(saved)))
    applier.slice()
    applier.notifyWatchers()
    if (applier.appliedIndex >= goal.index) wake()
  }
  const wake = (): void => {
    if (!isScheduled) world.endOfTurn(turn)
    isScheduled = true
  }
  const applied = engine.appliedIndex(group)
  const applier = createApplier(
    world,
    options,
    { engine, log, levels: home === undefined ? NO_PEERS : undefined },
    {
      hardState: { term: term(0), vote: undefined, commit: applied },
      // The engine has the term and the configuration, unless it has applied nothing.
      snapshot: { index: applied, term: term(0), config: NO_CONFIG },
      configEntries: [],
      termRuns: [],
      lastIndex: applied,
      applied,
    },
    {
      wake,
      tail: ignore,
      decodedBody: ignore,
      onApplied: ignore,
      onLease: ignore,
      onResponse: ignore,
      onJob: ignore,
      onIndexWork: ignore,
      onWritten: ignore,
      onMembers: ignore,
      onSpaces: ignore,
      onAuth: ignore,
      onMetadata: ignore,
      onSplits: ignore,
      onLocks: ignore,
      onRestored: ignore,
    },
  )
  return {
    get catalogue() {
      return applier.catalogue
    },
    applyThrough(index, done) {
      goal = { index, done }
      applier.allow(index)
      wake()
    },
    close() {
      goal = undefined
      applier.close()
    },
  }
}
