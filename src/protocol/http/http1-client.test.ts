import assert from 'node:assert/strict'
import { test } from 'node:test'
import { latin1, utf8 } from '../../platform/base/index.ts'
import { Http1ResponseReader } from './http1-client.ts'

/** Returns the events of a response that arrives in pieces of this size, or undefined if it is rejected. */
function read(response: string, pieceBytes: number): string | undefined {
  let events = ''
  const reader = new Http1ResponseReader({
    onHead: ({ status, fields }) => void (events += `[${status}${fields.get('etag') ?? ''}]`),
    onBody: (bytes) => void (events += latin1(bytes)),
    onBodyEnd: () => void (events += '[end]'),
  })
  const bytes = utf8(response)
  for (let at = 0; at < bytes.length; at += pieceBytes)
    if (!reader.receive(bytes.subarray(at, at + pieceBytes))) return undefined
  return events
}

test('a response is read alike however it is split, and one without a certain end is rejected', () => {
  const cases = [
    ['HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nETag: e \r\ncontent-length: 2\r\n\r\nhi', '[100][200e]hi[end]'],
    ['HTTP/1.1 502\r\ntransfer-encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n', '[502]hi[end]'],
    ['HTTP/1.1 204 No Content\r\n\r\n', '[204][end]'],
    ['HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\nhi', '[200]hi'],
    ['HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\nhi', undefined],
    ['HTTP/1.1 200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nhi', undefined],
    ['HTTP/1.1 200 OK\r\n\r\nhi', undefined],
    ['SSH-2.0\r\n\r\n', undefined],
  ] as const
  for (const [response, events] of cases)
    for (const pieceBytes of [1, 7, 1_000]) assert.equal(read(response, pieceBytes), events, response)
})
