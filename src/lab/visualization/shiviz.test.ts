import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Picture } from './picture.ts'
import { shivizLines } from './shiviz.ts'

/** ShiViz reads a log by this expression if the log names none of its own. Its documentation gives it. */
const DEFAULT = /(?<event>.*)\n(?<host>\S*) (?<clock>{.*})/g

test('a ShiViz log matches the default regex, and its vector clocks reflect causality', () => {
  const picture: Picture = {
    scenario: 'kv',
    seed: 1,
    build: 'b',
    traceHash: '',
    endMs: 9,
    mendedMs: 9,
    problems: [],
    told: [],
    servers: 2,
    lanes: ['S1', 'S2', 'client0'],
    texts: ['put a\nb', 'done', 'lost'],
    messages: {
      // The response is sent when the request arrives. The last message is lost.
      from: [2, 0, 1],
      to: [0, 2, 0],
      sentMs: [1, 2, 3],
      arrivedMs: [2, 4, -1],
      topic: [0, 0, 0],
      text: [0, 1, 2],
    },
    topics: ['call'],
    states: [],
    roles: [],
    entries: {},
    operations: [],
    faults: [{ kind: 'crash', text: 'S2 crashes', fromMs: 1, toMs: 2, lanes: [1] }],
  }
  const log = [...shivizLines(picture, { fromMs: 0, toMs: Number.POSITIVE_INFINITY })].join('\n')
  // The first line could name an expression, and the second a separator between runs. Both are left empty.
  assert.ok(log.startsWith('\n\n'))
  const events = [...log.slice(2).matchAll(DEFAULT)].map(({ groups }) => [
    groups?.['host'],
    groups?.['event'],
    JSON.parse(groups?.['clock'] ?? '') as unknown,
  ])
  assert.deepEqual(events, [
    ['S2', '1 ms fault: S2 crashes', { S2: 1 }],
    ['client0', '1 ms to S1, call: put a b', { client0: 1 }],
    ['S1', '2 ms from client0, call: put a b', { S1: 1, client0: 1 }],
    ['S1', '2 ms to client0, call: done', { S1: 2, client0: 1 }],
    ['S2', '3 ms to S1, call: lost', { S2: 2 }],
    ['client0', '4 ms from S1, call: done', { S1: 2, client0: 2 }],
  ])
  // A part of the log is complete in itself: it does not refer to messages that were sent before.
  assert.deepEqual([...shivizLines(picture, { fromMs: 2, toMs: 3 })].slice(2), [
    '2 ms from client0, call: put a b',
    'S1 {"S1":1}',
    '2 ms to client0, call: done',
    'S1 {"S1":2}',
  ])
})
