/** The state of a single Raft node, for tests that set up a case directly and call one handler. */
import assert from 'node:assert/strict'
import { logIndex, memberId, term, type MemberId } from '../platform/base/index.ts'
import { createCore, type Core } from './core.ts'
import { campaign, onVoteReply, voteForSelf } from './election.ts'
import { diskWith } from './group.testkit.ts'
import type { Progress } from './progress.ts'
import { configOf, DEFAULTS } from './server.testkit.ts'
import type { Config, RaftMessage, RaftOptions } from './types.ts'

export const NOW_MS = 5_030

export type CoreSetup = { readonly config?: Config; readonly options?: Partial<RaftOptions> }

export const member = (name: number): MemberId => memberId(BigInt(name))

/** Member 1 in term 2, without a leader. Its durable log has the terms 1, 2, 2. Its election timeout is 1500 ms. */
export function createFollower({ config = configOf([1, 2, 3]), options }: CoreSetup = {}): Core {
  const { hardState, base, entries } = diskWith([1, 2, 2], config)
  const start = {
    hardState,
    snapshot: base,
    configEntries: [],
    termRuns: [],
    lastIndex: base.index,
    applied: base.index,
  }
  const core = createCore({ ...DEFAULTS, id: member(1), random: () => 0.5, ...options }, start, NOW_MS)
  core.log.append(entries)
  core.log.persistedUpTo(core.log.lastIndex)
  core.changed = false
  return core
}

/** The same member as the leader of term 3. Its no-op at index 4 is durable, and no follower has been probed yet. */
export function createLeader(setup: CoreSetup = {}): Core {
  const core = createFollower(setup)
  campaign(core, 'vote')
  voteForSelf(core)
  for (const from of core.log.config.voters)
    onVoteReply(core, { type: 'voteReply', from, to: core.id, term: term(3), preVote: false, granted: true })
  assert.equal(core.role, 'leader')
  core.log.persistedUpTo(logIndex(4))
  takeSent(core)
  return core
}

/** Returns the leader's progress of a follower, after making these changes to it. */
export function peerOf(
  core: Core,
  name: number,
  changes: { [Field in keyof Progress]?: Progress[Field] extends number ? number : Progress[Field] } = {},
): Progress {
  return Object.assign(core.progress.get(member(name)) ?? assert.fail(`member ${name} is not tracked`), changes)
}

/** Removes and returns the queued messages, whether or not they wait for the disk. */
export function takeSent(core: Core): RaftMessage[] {
  return [...core.messages.splice(0), ...core.messagesAfterPersist.splice(0)]
}
