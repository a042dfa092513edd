/** Tests streaming content to fast and slow clients. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, ok, type Done } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { HttpOutput } from '../../api/listener/index.ts'
import { createResponder } from './responder.ts'
import { sendContent } from './send-content.ts'

test('a client that reads faster than the disk gets every byte once', () => {
  const { world } = createSimulation({ seed: 1 }).process('server')
  const asked: Done<Uint8Array>[] = []
  const sent: (number | string)[] = []
  let hasRoom = true
  const out = {
    write(bytes: Uint8Array): boolean {
      sent.push(...bytes)
      return hasRoom
    },
    end: () => void sent.push('end'),
    begin() {},
    refuse: () => assert.fail('the content can be read'),
    abort: () => assert.fail('the content can be read'),
  }
  const sending = sendContent(world, { next: (done: Done<Uint8Array>) => void asked.push(done), close() {} }, out)
  asked[0]?.(ok(Uint8Array.of(1)))
  // The client drains the connection while the second disk read is still pending.
  sending.onWritable()
  assert.equal(asked.length, 2)
  hasRoom = false
  asked[1]?.(ok(Uint8Array.of(2)))
  assert.equal(asked.length, 2)
  sending.onWritable()
  sending.onWritable()
  assert.equal(asked.length, 3)
  asked[2]?.(ok(EMPTY))
  assert.deepEqual(sent, [1, 2, 'end'])
})

test('synchronously available content follows the headers, and resumes whenever a slow client drains', () => {
  const { world } = createSimulation({ seed: 1 }).process('server')
  const left = [Uint8Array.of(1), Uint8Array.of(2), Uint8Array.of(3)]
  const sent: (number | string)[] = []
  const out = {
    begin: () => sent.push('head'),
    write: (bytes: Uint8Array) => sent.push(...bytes) < 0,
    end: () => sent.push('end'),
  }
  const answering = createResponder(
    world,
    { method: 'GET', path: '/', fields: new Map() },
    out as unknown as HttpOutput,
  )
  const content = { next: (done: Done<Uint8Array>) => done(ok(left.shift() ?? EMPTY)), close() {} }
  answering.reply(ok({ status: 200, contentType: '', body: EMPTY, content }))
  for (let i = 0; i < 3; i++) answering.onWritable()
  assert.deepEqual(sent, ['head', 1, 2, 3, 'end'])
})
