import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requireBullmq } from '../../platform/world/node/index.ts'
import { Wording, type LoadBullmq } from './errors.ts'

function messagesOf(load: LoadBullmq): readonly string[] {
  const wording = new Wording(load)
  const { message, code } = wording.error('noLock', { command: 'finish', jobId: '7' })
  assert.equal(code, -2)
  return [message, wording.stalledTooOften(), wording.childFailed('bull:q:7')]
}

const OWN = messagesOf(() => undefined)

const versionWith = (finishedErrors: unknown, content: unknown) => () => ({
  RedisQueueBackend: { prototype: { finishedErrors } },
  moveStalledJobsToWait: { content },
  moveToFinished: { content },
})

test('the installed BullMQ words each error', () => {
  for (const [i, message] of messagesOf(requireBullmq).entries()) {
    assert.notEqual(message, OWN[i])
    assert.match(message, [/lock.* 7/, /stalled/, /bull:q:7/][i] as RegExp)
  }
})

test('with other internals, errors keep their codes and get Skein’s wording', () => {
  const fragments = 'call("a", stalled , "b")\nx = "it stalled after " .. n\ny = "child " .. key .. " has " .. why'
  for (const load of [
    () => ({}),
    versionWith(() => assert.fail('needs an instance'), fragments),
    versionWith(() => new Error('without a code'), 7),
    versionWith(() => 'text', undefined),
  ])
    assert.deepEqual(messagesOf(load), OWN)
})
