/** Tests polling, used by tabs that cannot share a pull stream. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachines } from '../../replication/crdt/machine.testkit.ts'
import { drawsOf } from '../../replication/crdt/random.testkit.ts'
import { withPolling } from './polling.ts'
import type { PullUpdate, Remote, WriteDot } from './types.ts'

const NEWS: PullUpdate = { life: '1', server: '7', door: '9', cells: [], seen: [], reset: false, whole: true }

test('each poll closes once complete, and the next resumes from its version vector', () => {
  const machines = createMachines(0, 0, drawsOf(1), () => undefined)
  const asked: (readonly WriteDot[])[] = []
  let open = 0
  let tell = (_news: PullUpdate): void => undefined
  let end = (_why: string): void => undefined
  const remote: Remote = {
    pull({ seen }, heard, ended) {
      asked.push(seen)
      open++
      tell = heard
      end = ended
      return () => void open--
    },
    push: () => () => undefined,
  }
  const told: boolean[] = []
  const troubles: string[] = []
  const clock = machines.clock(() => true)
  const stop = withPolling(remote, clock).pull(
    { keep: ['a/'], seen: [{ run: '4', number: 1 }] },
    ({ whole }) => void told.push(whole),
    (why) => void troubles.push(why),
  )
  // A large update arrives in parts, and only the last has the version vector.
  tell({ ...NEWS, reset: true, whole: false })
  machines.run(5_000)
  assert.deepEqual([open, asked.length], [1, 1])
  tell({ ...NEWS, seen: [{ run: '5', number: 2 }] })
  assert.deepEqual([open, told], [0, [false, true]])
  machines.run(5_000)
  assert.deepEqual([open, asked], [1, [[{ run: '4', number: 1 }], [{ run: '5', number: 2 }]]])
  end('no server was reached')
  assert.deepEqual(troubles, ['no server was reached'])
  tell(NEWS)
  stop()
  machines.run(5_000)
  assert.equal(asked.length, 2)
})
