/** The parser of `readEventStream`. A browser merges small chunks, so `test/browser/` cannot choose where they end. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../base/index.ts'
import { readEventStream } from './read-event-stream.ts'

test('a message may be split at any byte', async (t) => {
  const bytes = utf8(':\n\ndata: ["größer",\r\ndata: "😀"]\r\n\r\n')
  const body = new ReadableStream({
    start: (controller) => bytes.forEach((byte) => controller.enqueue(Uint8Array.of(byte))),
  })
  t.mock.method(globalThis, 'fetch', async (_: unknown, { signal }: { signal: AbortSignal }) => {
    const headers = { 'content-type': 'text/event-stream' }
    return new Response(body.pipeThrough(new TransformStream(), { signal }), { headers })
  })
  const value = await new Promise((onValue, onError) => t.after(readEventStream('/live', { onValue, onError })))
  assert.deepEqual(value, ['größer', '😀'])
})
