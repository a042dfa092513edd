/** Tests the HTTP wire format of push and pull, on which released servers rely. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createHttpRemote, type RequestLines, type HttpRemoteOptions } from './http-remote.ts'
import type { PushRequest, Remote } from './types.ts'

type Call = Parameters<RequestLines>[0] & Parameters<RequestLines>[1] & { isEnded: boolean }
type Scene = { readonly remote: Remote; readonly calls: Call[]; readonly last: () => Call }

/** By default the token reveals whether the previous one was rejected. */
function begin(token: HttpRemoteOptions['token'] = (isRefused, done) => done(isRefused ? 'new' : 'old')): Scene {
  const calls: Call[] = []
  const ask: RequestLines = (request, heard) => {
    const call = { ...request, ...heard, isEnded: false }
    calls.push(call)
    return () => void (call.isEnded = true)
  }
  const remote = createHttpRemote({ url: 'http://127.0.0.1/skein/notes/', person: 'ann', ask, token })
  return { remote, calls, last: () => calls.at(-1) as Call }
}

const BATCH = { life: '1', server: '7', door: '9', attempt: 3, device: 'ZA==', number: 2 }
const EMPTY: PushRequest = { ...BATCH, writes: [] }
const ASK = { keep: ['a/'], seen: [{ run: '5', number: 1 }] }

/** Opens a pull stream, and collects its updates and close reason. */
function pull({ remote }: Scene): unknown[] & { stop: () => void } {
  const told: unknown[] = []
  const tell = (what: unknown): void => void told.push(what)
  return Object.defineProperty(told, 'stop', { value: remote.pull(ASK, tell, tell) }) as ReturnType<typeof pull>
}

test('a push encodes each write’s type, name and action, and a set element as its value', () => {
  const { remote, last } = begin()
  const rest = { amount: '4', seen: ASK.seen, own: [0] }
  const writes = [
    { cell: 'REGISTER:YQ==:bQ==:', kind: 'put', value: 'dg==', timeMs: 8, ...rest },
    { cell: 'SET:YQ==::ZQ==', kind: 'remove', value: '', timeMs: 8, ...rest },
    { cell: 'COUNTER:YQ==::', kind: 'add', value: '', timeMs: 8, ...rest },
  ] as const
  remote.push({ ...BATCH, writes }, () => undefined)
  const usual = { name: 'YQ==', map: '', action: 'PUT', time_ms: 8, ...rest }
  assert.equal(last().url, 'http://127.0.0.1/skein/notes/push')
  assert.deepEqual(JSON.parse(last().body), {
    person: 'ann',
    ...BATCH,
    writes: [
      { ...usual, type: 'REGISTER', map: 'bQ==', value: 'dg==' },
      { ...usual, type: 'SET', action: 'REMOVE', value: 'ZQ==' },
      { ...usual, type: 'COUNTER', value: '' },
    ],
  })
})

test('every push response is decoded, also with omitted fields, and anything else fails', () => {
  const failed = { type: 'failed', why: 'the response is not from a Skein server' }
  const name = { run: '5', number: '2' }
  const none = { name: undefined, refusal: undefined }
  const answers: readonly (readonly [line: unknown, meaning: unknown])[] = [
    [
      { results: [name, {}, { refusal: 'no' }], alone: true },
      { type: 'taken', results: [{ ...none, name: '5/2' }, none, { ...none, refusal: 'no' }], isAlone: true },
    ],
    [{ outcome: 'BEHIND' }, { type: 'behind', known: 0, isWhole: false, lacking: [] }],
    [
      { outcome: 'BEHIND', known: '4', whole: true, lacking: [name] },
      { type: 'behind', known: 4, isWhole: true, lacking: ['5/2'] },
    ],
    [{ outcome: 'COPIED' }, { type: 'copied' }],
    [{ outcome: 'OTHER_LIFE' }, { type: 'other-life' }],
    ...[{}, { results: [] }, { outcome: 'NEWER' }, { code: 14 }, null, 7, 'text', undefined].map(
      (line) => [line, failed] as const,
    ),
  ]
  for (const [line, meaning] of answers) {
    const { remote, last } = begin()
    const told: unknown[] = []
    remote.push(EMPTY, (answer) => told.push(answer))
    last().onLine(JSON.stringify(line) ?? '<html>')
    last().onEnd(200, 'over')
    assert.deepEqual(told, [meaning])
  }
})

test('a pull requests the subscribed prefixes and decodes each line, also with omitted fields', () => {
  const scene = begin()
  const told = pull(scene)
  const call = scene.last()
  assert.deepEqual(
    [call.url, JSON.parse(call.body)],
    ['http://127.0.0.1/skein/notes/pull', { person: 'ann', prefixes: ['YS8='], seen: ASK.seen }],
  )
  const name = { run: '5', number: '2' }
  const values = [{ ...name, value: 'dg==', time_ms: '8', sum: '-3' }, name]
  const head = { life: '1', server: '7', door: '9', reset: true, whole: true }
  const cells = [{ type: 'SET', name: 'YQ==', map: 'bQ==', element: 'ZQ==', values }, { name: 'Yg==' }]
  for (const result of [{ life: '1' }, { ...head, cells, seen: [name] }]) call.onLine(JSON.stringify({ result }))
  call.onEnd(undefined, 'cut off')
  const held = [
    { name: '5/2', value: 'dg==', timeMs: 8, sum: -3n },
    { name: '5/2', value: '', timeMs: 0, sum: 0n },
  ]
  const news = [
    { cell: 'SET:YQ==:bQ==:ZQ==', values: held },
    { cell: 'REGISTER:Yg==::', values: [] },
  ]
  assert.deepEqual(told, [
    { life: '1', server: '0', door: '0', cells: [], seen: [], reset: false, whole: false },
    { ...head, cells: news, seen: [{ run: '5', number: 2 }] },
    'cut off',
  ])
})

test('a pull closes once with a reason, and refreshes the token only if it may be the cause', () => {
  const ends: readonly (readonly [end: (call: Call) => void, why: string, token: string])[] = [
    [({ onEnd }) => onEnd(200, 'over'), 'over', 'old'],
    [({ onEnd }) => onEnd(503, 'busy'), '503: busy', 'old'],
    [({ onEnd }) => onEnd(401, 'who?'), '401: who?', 'new'],
    [({ onLine }) => onLine('{"error":{"message":"the token has expired"}}'), 'the token has expired', 'new'],
    [({ onLine }) => onLine('<html>'), 'the response is not from a Skein server', 'new'],
  ]
  for (const [end, why, token] of ends) {
    const scene = begin()
    const told = pull(scene)
    scene.last().onLine('{"result":{"life":"1"}}')
    told.length = 0
    end(scene.last())
    scene.last().onEnd(undefined, 'cut off')
    assert.deepEqual([told, scene.last().isEnded], [[why], true])
    for (let i = 0; i < 2; i++) pull(scene)
    assert.deepEqual(
      scene.calls.map((call) => call.token),
      ['old', token, 'old'],
    )
  }
})

test('a cancelled call does not call back, and is not sent if its token was pending', () => {
  for (const isMade of [true, false]) {
    const tokens: ((token: string) => void)[] = []
    const scene = begin((_isRefused, done) => (isMade ? done('t') : void tokens.push(done)))
    const told = pull(scene)
    told.stop()
    scene.remote.push(EMPTY, () => undefined)()
    for (const give of tokens) give('t')
    scene.calls[0]?.onEnd(undefined, 'ended')
    assert.deepEqual([told, scene.calls.map(({ isEnded }) => isEnded)], [[], isMade ? [true, true] : []])
  }
})

test('a batch without a token fails, and says why', () => {
  for (const [why, told] of [
    [undefined, 'the token function gave no token'],
    ['logged out', 'the token function gave no token: logged out'],
  ]) {
    const { remote, calls } = begin((_isRefused, done) => done(undefined, why))
    const answers: unknown[] = []
    remote.push(EMPTY, (answer) => answers.push(answer))
    assert.deepEqual([answers, calls], [[{ type: 'failed', why: told }], []])
  }
})
