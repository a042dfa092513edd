/** Directed runs of `deploys`, which together take every kind of step. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { DEPLOYS } from './scenario.ts'
import { COMPACTED_WITHIN_MS } from './steps.ts'

/** The seed's remainder chooses the links, the option that lists the peers, and authentication. */
const [CLUSTER, SLOW_LINKS, JOIN, USERS] = [0, 1, 2, 4]

function passes(title: string, seed: number, servers: number, ...steps: readonly string[]): void {
  test(title, async () => {
    const given = DEPLOYS.draw(seed, { servers, steps, durationMs: COMPACTED_WITHIN_MS })
    const { problems, operations } = await DEPLOYS.run(given, { yieldMacrotask })
    assert.deepEqual(problems, [])
    assert.equal(operations.length, steps.length)
  })
}

passes('a rolling move to empty disks over slow links loses nothing', SLOW_LINKS, 3, 'empty-disks')
passes('one instance grows, moves and shrinks again', JOIN, 1, 'join-to-three', 'new-machines', 'leave-to-one')
passes('six instances are redeployed, and shrink to three', CLUSTER, 3, 'join-to-six', 'redeploy', 'leave-to-three')
passes('a longer cluster list founds no second cluster', CLUSTER, 1, 'list-to-three')
passes('join follows new addresses', JOIN, 3, 'all-new-addresses')
passes('an older copy of a directory stops', CLUSTER, 3, 'staging-copy', 'rollback')
passes('frequent restarts do not stop compaction', CLUSTER, 1, 'new-addresses', 'frequent-restarts')
passes('an undone growth leaves the first instance serving, and can resume', USERS, 1, 'undone-growth')
passes('an undone growth depends on no data server', JOIN, 1, 'undone-growth-to-six')
passes('an undone growth can be repeated on empty disks', JOIN, 1, 'undone-growth-empty-disks')
passes('an undone growth can be repeated under other names', JOIN, 1, 'undone-growth-other-names')
passes('an instance whose move is undone is not ready without a vote', USERS, 3, 'undone-move')
passes('a move to a smaller disk is stuck until the disk grows', JOIN, 3, 'smaller-disk')
passes('an instance under another name is not ready while the old member counts', JOIN, 3, 'other-name')
passes('a data server is not ready before it has the removed member’s vote', 8 + JOIN, 3, 'other-name')

test('an instance whose move is undone before its replacement joins is ready like a restarted one', async () => {
  const given = DEPLOYS.draw(27, { servers: 3, steps: ['undone-move'] })
  const { problems, tally } = await DEPLOYS.run(given, { yieldMacrotask })
  assert.deepEqual([problems, tally?.['returned']], [[], 1])
})
