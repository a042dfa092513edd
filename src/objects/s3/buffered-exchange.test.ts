/** Tests the buffering of a request body until its handler is attached. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { text, utf8 } from '../../platform/base/index.ts'
import type { HttpExchange } from '../../protocol/http/index.ts'
import { bufferExchange } from './buffered-exchange.ts'

/** Records all events in order. The handler pauses the client at the first bytes, like an upload to a slow disk. */
function bench() {
  const heard: string[] = []
  const taker: HttpExchange = {
    isOpenEnded: true,
    onBody(bytes) {
      heard.push(text(bytes))
      if (text(bytes) === 'a') heard.push('taker pauses')
    },
    onBodyEnd: () => void heard.push('end'),
    onWritable: () => void heard.push('writable'),
    onCancel: () => void heard.push('cancel'),
  }
  const waiting = bufferExchange({ pause: () => void heard.push('pause'), resume: () => void heard.push('resume') })
  return { heard, taker, waiting }
}

test('the body arrives complete and once, whenever the handler is attached', () => {
  const events = ['a', 'b', 'end'] as const
  for (let at = 0; at <= events.length; at++) {
    const { heard, taker, waiting } = bench()
    for (const [i, event] of events.entries()) {
      if (i === at) waiting.attach(taker)
      if (event === 'end') waiting.onBodyEnd()
      else waiting.onBody(utf8(event))
    }
    if (at === events.length) waiting.attach(taker)
    waiting.onWritable()
    // The buffer resumes the client before the handler can pause it, never after.
    const held = at === 0 ? [] : ['pause', 'resume']
    assert.deepEqual(heard, [...held, 'a', 'taker pauses', 'b', 'end', 'writable'], `after ${at}`)
  }
})

test('a client that disconnects early is not served', () => {
  const { heard, taker, waiting } = bench()
  waiting.onBody(utf8('a'))
  waiting.onCancel()
  waiting.attach(taker)
  assert.deepEqual(heard, ['pause', 'cancel'])
})
