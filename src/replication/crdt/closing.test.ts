/** Closing a replica, as when its space is deleted or moved, while the server and engine keep running. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../platform/base/index.ts'
import { assertIdle, type Machine } from './machine.testkit.ts'
import { begin, put, putOf, register } from './scripted-peers.testkit.ts'
import type { CrdtReplica } from './types.ts'

const UNKNOWN = { run: 7n, number: 1 }

/** Starts every kind of call that can wait. `expect` returns a callback that must be called exactly once. */
function callAll(copy: CrdtReplica, expect: (what: string) => () => void, isClosed: () => boolean): void {
  copy.write([putOf('mine', 5, 3)], expect('write'))
  copy.read(register('mine'), expect('read'))
  copy.list({ start: EMPTY, end: register('z'), prefixBytes: 0, maxBytes: 100 }, expect('list'))
  copy.waitFor([UNKNOWN], Number.POSITIVE_INFINITY, expect('waitFor'))
  copy.within(0, expect('within'))
  copy.measure(expect('measure'))
  copy.confirm(3, expect('confirm'))
  const tell = (): boolean => !isClosed() || assert.fail('a closed copy tells a watcher')
  for (const after of [undefined, new Map(), new Map([[UNKNOWN.run, UNKNOWN.number]])])
    copy.watch({ prefixes: [EMPTY], after, withExisting: true }, { deliver: tell, end: expect('watch') })
}

/** Closes a replica after `turns` steps of an anti-entropy run. Returns whether the sync had completed. */
function closeAfter(turns: number, keepEntries: number): boolean {
  const machines = begin(2, keepEntries)
  const [machine, other] = machines.all as readonly [Machine, Machine]
  const copy = machine.copy as CrdtReplica
  machines.cut(0, 1)
  for (const one of [machine, other, machine, other]) {
    put(one, `by ${one.id}`, 5, 60_000)
    machines.run(200)
  }
  machines.heal(0, 1)
  const open = new Map<() => void, string>()
  const expect = (what: string): (() => void) => {
    const done = (): void => assert.ok(open.delete(done), `${what} is answered twice`)
    open.set(done, what)
    return done
  }
  let batches: number | undefined
  let left = turns
  machines.onTurn = () => {
    if (left-- !== 0) return
    copy.close()
    assert.deepEqual([...open.values()], [], `calls that are not answered after ${turns} steps`)
    assert.equal(machine.timers.size, 0)
    batches = machine.strain.batches
    machines.onSent = ({ from }) => assert.notEqual(from, machine.id, 'a closed copy sends something')
  }
  const isClosed = (): boolean => left < 0
  for (let i = 0; !isClosed(); i++) {
    if (i % 4 === 0) callAll(copy, expect, isClosed)
    else put(machine, 'busy')
    machines.run(0.6)
  }
  const hasCompared = machine.fullSyncs > 0
  put(other, 'later')
  machines.run(30_000)
  assertIdle(machine)
  assert.equal(machine.strain.batches, batches, 'a closed copy writes to the engine')
  return hasCompared
}

test('closing at any point completes each call once, frees all resources and stops all activity', () => {
  let turns = 0
  for (let more = 10; more > 0; turns++) if (closeAfter(turns, 0)) more--
  for (; turns > 0; turns -= 3) closeAfter(turns, 1_000)
})

test('a closed replica rejects every call immediately', () => {
  const machines = begin(2, 0)
  const copy = machines.all[0]?.copy as CrdtReplica
  copy.close()
  const codes: unknown[] = []
  copy.read(register('a'), (read) => codes.push(read.ok || read.error.code))
  copy.write([putOf('a')], (written) => codes.push(written.ok || written.error.code))
  const watch = copy.watch({ prefixes: [], after: undefined, withExisting: false }, { deliver: () => true, end() {} })
  copy.waitFor([UNKNOWN], Number.POSITIVE_INFINITY, (lacking) => codes.push(lacking))
  assert.deepEqual([watch.ok || watch.error.code, ...codes], ['stopping', 'stopping', 'stopping', [UNKNOWN]])
})
