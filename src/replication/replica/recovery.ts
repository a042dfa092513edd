/**
 * Reconciles the engine's durable state with the recovered WAL when a replica starts.
 *
 * - Engine behind the log: normal, since it is flushed less often. The missing entries are replayed.
 * - Engine ahead of the log: a crash between installing a snapshot and resetting the log. The log is reset now.
 * - Engine behind the log's first entry: data was lost, and the server refuses to start.
 */
import type { LogIndex, Result, Term } from '../../platform/base/index.ts'
import { err, failure, invariant, logIndex, ok, term as makeTerm } from '../../platform/base/index.ts'
import type { LogWrite, RecoveredGroup } from '../../storage/wal/index.ts'
import type { Config, Entry, RaftStart } from '../../raft/index.ts'
import { decodeConfig, encodeConfig, encodeConfigEntry } from '../../raft/index.ts'
import type { Command } from '../../protocol/wire/index.ts'
import {
  encodeAuthChange,
  encodeCommand,
  encodeSplitEntry,
  encodeMemberChange,
  encodeShardBounds,
  encodeRestoreEntry,
} from '../../protocol/wire/index.ts'
import { readPosition } from './metadata-records.ts'
import type { ReplicaEnvironment, ReplicaOptions } from './types.ts'

export function recover(
  options: ReplicaOptions,
  environment: ReplicaEnvironment,
  done: (result: Result<RaftStart>) => void,
): void {
  const { log, engine, recovered } = environment
  const applied = engine.appliedIndex(options.group)
  if (recovered === undefined) {
    if (applied > 0) {
      done(
        err(
          failure(
            'log-damaged',
            `the engine has applied up to index ${applied}, but the log knows nothing of group ${options.group}: the log's files are missing`,
          ),
        ),
      )
      return
    }
    begin(options, log.append.bind(log), done)
    return
  }
  if (applied < recovered.base.index) {
    done(
      err(
        failure(
          'engine-damaged',
          `the engine has applied up to index ${applied}, but the log of group ${options.group} begins after ${recovered.base.index}: the engine has lost data`,
        ),
      ),
    )
    return
  }
  const base = decodeConfig(recovered.base.config)
  if (!base.ok) {
    done(err(base.error))
    return
  }
  const position = readPosition(engine, options.space)
  if (position !== undefined && termAt(recovered, applied) !== position.term) {
    if (!position.restored) {
      done(
        err(
          failure(
            'log-damaged',
            `the engine has applied index ${applied} of term ${position.term}, which the log of group ${options.group} (up to ${recovered.lastIndex}) does not hold: the log has lost what it acknowledged`,
          ),
        ),
      )
      return
    }
    const base = { index: applied, term: position.term, config: encodeConfig(position.config) }
    log.append([{ group: options.group, base, hardState: recoveredHardState(recovered, applied, position.term) }], () =>
      done(
        ok({
          hardState: recoveredHardState(recovered, applied, position.term),
          snapshot: { index: applied, term: position.term, config: position.config },
          configEntries: [],
          termRuns: [],
          lastIndex: applied,
          applied,
        }),
      ),
    )
    return
  }
  done(
    ok({
      hardState: recoveredHardState(recovered, applied, makeTerm(0)),
      snapshot: { index: recovered.base.index, term: recovered.base.term, config: base.value },
      configEntries: recovered.configEntries,
      termRuns: recovered.termRuns,
      lastIndex: recovered.lastIndex,
      applied,
    }),
  )
}

type Append = (writes: readonly LogWrite[], done: () => void) => void

const EMPTY_CONFIG: Config = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
/** The term of a group's bootstrap entries. */
const FIRST_TERM = makeTerm(1)

/**
 * Bootstraps a group, making its first entries durable before taking part in anything. All founding servers write the
 * same pre-committed entries, so later members receive them through the log. A joining server starts with an empty log
 * and takes no part in elections until an entry names it as a member.
 */
function begin(options: ReplicaOptions, append: Append, done: (result: Result<RaftStart>) => void): void {
  const zero = logIndex(0)
  const entries =
    options.bootstrap === undefined
      ? []
      : [firstEntry(options), ...rootEntries(options), ...reserveEntries(options), ...boundsEntries(options)]
  const isJoining = entries.length === 0
  const lastIndex = logIndex(entries.length)
  const hardState = { term: isJoining ? makeTerm(0) : FIRST_TERM, vote: undefined, commit: lastIndex }
  const base = { index: zero, term: makeTerm(0), config: encodeConfig(EMPTY_CONFIG) }
  append([{ group: options.group, base, ...(!isJoining && { entries }), hardState }], () =>
    done(
      ok({
        hardState,
        snapshot: { index: zero, term: makeTerm(0), config: EMPTY_CONFIG },
        configEntries: entries.slice(0, 1),
        termRuns: isJoining ? [] : [{ term: FIRST_TERM, firstIndex: logIndex(1) }],
        lastIndex,
        applied: zero,
      }),
    ),
  )
}

/**
 * Builds a group's first log entry. It is byte-identical on all founding servers, so that their logs match from the
 * start.
 */
function firstEntry({ space, bootstrap = [] }: ReplicaOptions): Entry {
  const members = sortById(bootstrap)
  const voters = members.map(({ id }) => id)
  const command = encodeCommand({
    ...originOf(bootstrap, 0),
    kind: 'member',
    space,
    body: encodeMemberChange({ type: 'bootstrap', members: members.map(({ id, name }) => ({ id, name })) }),
  })
  return {
    index: logIndex(1),
    term: FIRST_TERM,
    type: 'config',
    data: encodeConfigEntry({ ...EMPTY_CONFIG, voters }, command),
  }
}

/** Bootstrap entry that enables authentication, for a space created below the level `sharedUsers` while `default` had it. */
function rootEntries({ space, bootstrap = [], rootPasswordHash }: ReplicaOptions): readonly Entry[] {
  if (rootPasswordHash === undefined) return []
  const body = encodeAuthChange({ type: 'begin', passwordHash: rootPasswordHash })
  const data = encodeCommand({ ...originOf(bootstrap, 1), kind: 'auth', space, body })
  return [{ index: logIndex(2), term: FIRST_TERM, type: 'normal', data }]
}

/** Bootstrap entry that reserves a space for a restore from backup, so that it rejects clients from the start. */
function reserveEntries({ space, bootstrap = [], rootPasswordHash, isReserved }: ReplicaOptions): readonly Entry[] {
  if (isReserved !== true) return []
  const sequence = rootPasswordHash === undefined ? 1 : 2
  const body = encodeRestoreEntry({ type: 'reserve' })
  const data = encodeCommand({ ...originOf(bootstrap, sequence), kind: 'restore', space, body })
  return [{ index: logIndex(sequence + 1), term: FIRST_TERM, type: 'normal', data }]
}

/** A shard's bootstrap entries set its key range before it serves any request. It has no users of its own. */
function boundsEntries({ space, bootstrap = [], bounds, isChild = false }: ReplicaOptions): readonly Entry[] {
  if (bounds === undefined) return []
  const entry = (sequence: number, kind: 'bounds' | 'cut', body: Uint8Array): Entry => {
    const data = encodeCommand({ ...originOf(bootstrap, sequence), kind, space, body })
    return { index: logIndex(sequence + 1), term: FIRST_TERM, type: 'normal', data }
  }
  const own = entry(1, 'bounds', encodeShardBounds(bounds))
  return isChild ? [own, entry(2, 'cut', encodeSplitEntry({ type: 'receive' }))] : [own]
}

type Founders = NonNullable<ReplicaOptions['bootstrap']>

function sortById(founders: Founders): Founders {
  return [...founders].sort((a, b) => (a.id < b.id ? -1 : 1))
}

function originOf(founders: Founders, sequence: number): Omit<Command, 'kind' | 'space' | 'body'> {
  const [first] = sortById(founders)
  invariant(first !== undefined, 'group-begins-with-somebody')
  // Bootstrap commands use incarnation 0. Real incarnations start at 1, so deduplication cannot confuse the two.
  return { server: first.id, incarnation: 0n, sequence, completedBelow: 0, session: undefined }
}

/** Raises the hard state to cover the applied entries, which are committed. A vote is dropped if the term rises. */
function recoveredHardState(recovered: RecoveredGroup, applied: LogIndex, atLeast: Term): RaftStart['hardState'] {
  const { term, vote, commit, promiseMs } = recovered.hardState
  return {
    term: term >= atLeast ? term : atLeast,
    vote: term >= atLeast ? vote : undefined,
    commit: commit >= applied ? commit : applied,
    ...(promiseMs !== undefined && { promiseMs }),
  }
}

/** Returns the term of the entry at `index`, or undefined if the recovered log does not contain it. */
function termAt(recovered: RecoveredGroup, index: LogIndex): Term | undefined {
  if (index === recovered.base.index) return recovered.base.term
  if (index < recovered.base.index || index > recovered.lastIndex) return undefined
  let entryTerm: Term | undefined
  for (const run of recovered.termRuns) if (run.firstIndex <= index) entryTerm = run.term
  return entryTerm
}
