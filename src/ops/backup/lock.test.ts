/** Tests mutual exclusion on a backup target, including suspended machines. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BackupStore, createSimulation, WELL, type Simulation, type CallerLife } from '../../lab/index.ts'
import { failure, SkeinError } from '../../platform/base/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { BackupContext } from './context.ts'
import { takeLock } from './lock.ts'

const SLEEP: CallerLife['pausedMs'] = [2_000, 600_000]

/** A machine whose monotonic clock stops during suspend. */
function machine(simulation: Simulation, store: BackupStore, name: string, life: CallerLife): BackupContext {
  const { world } = simulation.process(name)
  const [from, to] = life.pausedMs
  const clock = {
    ...world.clock,
    wallMs: () => simulation.nowMs,
    monotonicMs: () => simulation.nowMs - Math.max(0, Math.min(simulation.nowMs, to) - from),
  }
  const own = { ...world, clock }
  return { world: own, target: store.target(own, life, () => 1) }
}

test('a suspended command detects that it lost the lock before it deletes anything', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  await simulation.runAsync(async () => {
    const store = new BackupStore(simulation)
    const asleep = await takeLock(machine(simulation, store, 'laptop', { ...WELL, pausedMs: SLEEP }), 'laptop')
    await asleep.check()
    const other = await takeLock(machine(simulation, store, 'server', WELL), 'server')
    assert.ok(simulation.nowMs < SLEEP[1])
    await simulation.sleep(SLEEP[1] - simulation.nowMs)
    await assert.rejects(asleep.check(), { code: 'data-in-use' })
    await other.check()
    await other.release()
  })
})

test('a lock is taken over at once only if its process has provably exited', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  await simulation.runAsync(async () => {
    for (const hasExited of [true, false]) {
      const store = new BackupStore(simulation)
      const local = (name: string, life: CallerLife): BackupContext => {
        const { world, target } = machine(simulation, store, `${name}-${hasExited}`, life)
        const processes = { self: () => name, hasExited: (other: string) => hasExited && other === 'killed' }
        return { world, target: { ...target, processes } }
      }
      await takeLock(local('killed', { ...WELL, killedMs: simulation.nowMs + 1_000 }), 'killed')
      let hasWaited = false
      await (await takeLock(local('next', WELL), 'next', () => void (hasWaited = true))).release()
      assert.equal(hasWaited, !hasExited)
    }
  })
})

test('a command that was paused before it created its lock cannot take a number that others have passed', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  await simulation.runAsync(async () => {
    const { world, target } = machine(simulation, new BackupStore(simulation), 'server', WELL)
    const put: typeof target.put = async (...given) => {
      for (let run = 0; run < 3; run++) await (await takeLock({ world, target }, 'other')).release()
      return target.put(...given)
    }
    await assert.rejects(takeLock({ world, target: { ...target, put } }, 'paused'), { code: 'data-in-use' })
  })
})

test('a holder whose lock has lapsed continues only by taking the next number before anyone else', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  await simulation.runAsync(async () => {
    const store = new BackupStore(simulation)
    const holder = await takeLock(machine(simulation, store, 'laptop', { ...WELL, pausedMs: SLEEP }), 'laptop')
    // The other command has seen the lock abandoned, and is slow to create its own.
    const { world, target } = machine(simulation, store, 'server', WELL)
    const put: typeof target.put = async (...given) => {
      await simulation.sleep(SLEEP[1] - simulation.nowMs)
      await Promise.all([holder.check(), holder.confirm()])
      return target.put(...given)
    }
    await assert.rejects(takeLock({ world, target: { ...target, put } }, 'server'), { message: /has just started/ })
    await holder.confirm()
    await holder.release()
    await (await takeLock({ world, target }, 'server', () => assert.fail('the lock is free'))).release()
  })
})

test('a delete that has timed out is not repeated once another command has the lock', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  await simulation.runAsync(async () => {
    const store = new BackupStore(simulation)
    const laptop = machine(simulation, store, 'laptop', { ...WELL, pausedMs: SLEEP })
    const holder = await takeLock(laptop, 'laptop')
    await laptop.target.put('pieces/a', Uint8Array.of(1))
    const remove = async (): Promise<void> => {
      if (simulation.nowMs >= SLEEP[1]) return laptop.target.delete('pieces/a')
      await simulation.sleep(SLEEP[1] - simulation.nowMs)
      throw new SkeinError(failure('timed-out', 'no response', { party: 'storage' }))
    }
    const rejected = assert.rejects(holder.guard(remove), { code: 'data-in-use' })
    const other = await takeLock(machine(simulation, store, 'server', WELL), 'server')
    await rejected
    assert.ok(store.files.has('pieces/a'))
    await other.release()
  })
})
