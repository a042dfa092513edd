import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AvailableReplica, ValueUsers } from '../../cluster/spaces/index.ts'
import { ok } from '../../platform/base/index.ts'
import { encodeCrdtMessage, toExchangeFrames } from '../../protocol/wire/index.ts'
import type { StreamCall } from '../listener/index.ts'
import { createAvailableExchanges } from './available-exchange.ts'

test('a client that does not read gets no further answers, and its requests keep their order', () => {
  const answered: number[] = []
  const stream = { isWritable: true, isPaused: false }
  const call: Partial<StreamCall> = {
    send: () => stream.isWritable,
    pause: () => void (stream.isPaused = true),
    resume: () => void (stream.isPaused = false),
  }
  const replica: Partial<AvailableReplica> = {
    isServing: () => true,
    siteMarkers: (done) => done(ok([])),
    attach: (sink) =>
      ok({
        onMessage(message) {
          if (message.type === 'what') answered.push(message.number)
          sink.send(message)
        },
        close: () => undefined,
      }),
  }
  const users: Partial<ValueUsers> = { allowed: () => ok(undefined), recheck: () => undefined }
  const exchanges = createAvailableExchanges({ endOfTurn: (act) => act() })
  const handlers = exchanges.handler(replica as AvailableReplica, users as ValueUsers)(call as StreamCall)

  stream.isWritable = false
  for (const number of [1, 2, 3, 4])
    for (const frame of toExchangeFrames(encodeCrdtMessage({ type: 'what', number }))) handlers.onMessage(frame)
  assert.deepEqual([answered, stream.isPaused], [[1], true])
  handlers.onWritable()
  assert.deepEqual([answered, stream.isPaused], [[1, 2], true])
  stream.isWritable = true
  handlers.onWritable()
  assert.deepEqual([answered, stream.isPaused], [[1, 2, 3, 4], false])
})
