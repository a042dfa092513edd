import assert from 'node:assert/strict'
import { createHook } from 'node:async_hooks'
import { backendTest } from './backend.testkit.ts'

backendTest('polls of a quiet queue leave no pending promises, and the next event arrives', async ({ machine }) => {
  const backend = machine().open()
  await backend.readEvents('$', 100)
  const pending = new Set<number>()
  const hook = createHook({
    init: (id, type) => void (type === 'PROMISE' && pending.add(id)),
    promiseResolve: (id) => void pending.delete(id),
  }).enable()
  try {
    for (let i = 0; i < 200; i++) assert.equal(await backend.readEvents('$', 1), null)
  } finally {
    hook.disable()
  }
  assert.ok(pending.size < 50, `${pending.size} promises are pending`)
  const reading = backend.readEvents('$', 3_600_000)
  await backend.publishEvent({ event: 'custom' }, 1_000)
  assert.notEqual(await reading, null)
})
