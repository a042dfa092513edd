import assert from 'node:assert/strict'
import { test } from 'node:test'
import { logIndex, memberId, term } from '../../platform/base/index.ts'
import type { Config } from '../../raft/index.ts'
import { createRaftModel, type ServerModel } from './raft-model.ts'
import { checkCommitRule } from './raft-commits.ts'

const [S1, S2, OLD, NEW] = [memberId(1n), memberId(2n), memberId(3n), memberId(4n)] as const
const simple = { votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
const AFTER: Config = { ...simple, voters: [S1, S2, NEW] }
const JOINT: Config = { ...AFTER, votersOutgoing: [S1, S2, OLD], autoLeave: true }

/**
 * Returns the violations when leader S1 advances its commit index from 1 to `commit`. All four logs have entries 1 to 3
 * of term 1, with the joint configuration at 2; `durable` is each one's durable index.
 */
function told(
  durable: { readonly [name in 'S1' | 'S2' | 'OLD' | 'NEW']: number },
  commit: number,
  config: Config,
): readonly string[] {
  const problems: string[] = []
  const facts = createRaftModel()
  for (const [name, id] of Object.entries({ S1, S2, OLD, NEW })) {
    const last = durable[name as keyof typeof durable]
    const server: ServerModel = {
      name,
      id,
      base: 0,
      last: 3,
      durableLast: last,
      writing: [],
      commit: 1,
      handed: 1,
      config: JOINT,
      role: id === S1 ? 'leader' : 'follower',
      term: 1,
      configIndex: 2,
      log: new Map([1, 2, 3].map((index) => [index, { term: 1, digest: index }])),
      disk: { last, lastTerm: 1, term: 1, vote: S1 },
    }
    facts.servers.set(id, server)
  }
  const leader = facts.servers.get(S1)
  assert.ok(leader !== undefined)
  const now = { role: 'leader', term: term(1), commit: logIndex(commit), config } as const
  const standing = { ...now, configIndex: config === JOINT ? 2 : 4 }
  // The check reads no other part of a Ready.
  const seen = { server: leader, now: standing, entries: [] } as unknown as Parameters<typeof checkCommitRule>[1]
  checkCommitRule(facts, seen, JOINT, (check, what) => problems.push(`${check}: ${what}`))
  return problems
}

test('a committed entry is durable on both halves of a joint configuration', () => {
  assert.deepEqual(told({ S1: 3, S2: 3, OLD: 0, NEW: 0 }, 3, JOINT), [])
  assert.match(
    told({ S1: 0, S2: 3, OLD: 0, NEW: 3 }, 3, JOINT).join('\n'),
    /^raft commit-rule: .* before it is durable on a quorum/,
  )
})

test('once the joint configuration has committed, later entries need only the new half', () => {
  assert.deepEqual(told({ S1: 2, S2: 3, OLD: 0, NEW: 3 }, 3, AFTER), [])
  assert.match(
    told({ S1: 1, S2: 3, OLD: 0, NEW: 3 }, 3, AFTER).join('\n'),
    /joint configuration at 2 with only one of its two quorums$/,
  )
  assert.match(
    told({ S1: 2, S2: 3, OLD: 0, NEW: 2 }, 3, AFTER).join('\n'),
    /commits 3 .* before it is durable on a quorum/,
  )
})
