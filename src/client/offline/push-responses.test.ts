/** Tests how the offline client handles each push response. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestStore } from './device.testkit.ts'
import { createEdge } from './api.ts'
import { add, LIKES, play, put, refusals, shown, TITLE } from './scripted-remote.testkit.ts'
import type { OfflineState } from './state.ts'
import type { Store } from './types.ts'

test('an accepted write stays visible until cached, and later writes refer to its dot', () => {
  const stage = play()
  put(stage, 'b25l')
  put(stage, 'dHdv')
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
  assert.deepEqual(shown(stage), ['dHdv'])
  assert.deepEqual(stage.sent[1]?.writes[0]?.seen, [{ run: '5', number: 1 }])
  stage.answer({ type: 'taken', results: [{ name: '5/2' }] })
  assert.deepEqual([shown(stage), stage.device.unsent], [['dHdv'], 0])
  const values = [{ name: '5/2', value: 'dHdv', timeMs: 1, sum: 0n }]
  stage.hear({ cells: [{ cell: TITLE, values }], seen: [{ run: '5', number: 2 }] })
  assert.deepEqual(shown(stage), ['dHdv'])
  stage.hear({ cells: [{ cell: TITLE, values: [] }], seen: [{ run: '5', number: 3 }] })
  assert.deepEqual(shown(stage), [], 'what others have deleted does not stay')
})

test('a batch is retried on the same server until it responds', () => {
  const stage = play()
  put(stage, 'b25l')
  put(stage, 'dHdv')
  stage.hear({ server: '8', door: '10' })
  assert.equal(stage.sent.length, 1)
  stage.answer({ type: 'behind', known: 0, isWhole: false, lacking: [] })
  stage.run(1_000)
  const [first, second] = stage.sent
  assert.deepEqual([first?.server, first?.writes.length, second?.server, second?.writes.length], ['7', 1, '8', 2])
  assert.deepEqual([first?.number, second?.number, second?.attempt], [1, 1, 2])
})

test('a cloned client rejects pending increments, whose outcome is unknown', () => {
  const stage = play()
  stage.device.write({ cell: LIKES, kind: 'add', amount: 2n }, () => undefined)
  put(stage, 'b25l')
  const [before] = stage.sent
  stage.answer({ type: 'copied' })
  assert.notEqual(stage.sent[1]?.device, before?.device)
  assert.deepEqual(
    stage.sent[1]?.writes.map(({ kind }) => kind),
    ['put'],
  )
  const [refused] = stage.device.state.rejected.values()
  assert.match(refused?.why ?? '', /outcome-unknown/)
  assert.equal(stage.device.visibleEntry(LIKES).sum, 0n)
})

test('pending writes are not sent to a recreated space', () => {
  const stage = play()
  put(stage, 'b25l')
  stage.hear({ life: '2' })
  assert.deepEqual([stage.device.state.rejected.size, shown(stage), stage.sent.length], [1, [], 1])
})

test('a client takes a new id in another space, which may have replicated its record from another site', () => {
  const stage = play()
  add(stage, 1n)
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
  stage.hear({ life: '2' })
  stage.hear({ life: '2' })
  add(stage, 1n)
  const [first, last] = [stage.sent[0], stage.sent.at(-1)]
  assert.deepEqual([first?.number, last?.number, last?.life], [1, 1, '2'])
  assert.notEqual(last?.device, first?.device)
})

test('writes that all replicas lost with a disk are resent', () => {
  const stage = play()
  put(stage, 'b25l')
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
  put(stage, 'dHdv')
  stage.answer({ type: 'taken', results: [{ name: '5/2' }] })
  put(stage, 'bmV3')
  stage.answer({ type: 'behind', known: 0, isWhole: true, lacking: ['5/2'] })
  stage.run(1_000)
  const last = stage.sent.at(-1)
  assert.deepEqual([last?.number, last?.writes.map(({ value }) => value)], [1, ['b25l', 'dHdv', 'bmV3']])
  assert.deepEqual(
    last?.writes.map(({ seen, own }) => [seen, own]),
    [
      [[], []],
      [[], [0]],
      [[], [1]],
    ],
    'each replaces the one before, as it did on the lost disk',
  )
})

test('tabs may use a write’s former name, also after a resend or restart', () => {
  const store = createTestStore()
  let stage = play(store)
  const replace = (number: number, value: string, seen: readonly string[]): unknown =>
    stage.device.write({ cell: TITLE, kind: 'put', value, from: `a:${number}`, seen }, () => undefined)
  replace(1, 'b25l', [])
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
  stage.run(6_000)
  stage.answer({ type: 'behind', known: 0, isWhole: true, lacking: [] })
  replace(2, 'dHdv', ['~1'])
  assert.deepEqual(shown(stage), ['dHdv'])
  stage.answer({ type: 'taken', results: [{ name: '6/1' }] })
  stage.answer({ type: 'taken', results: [{ name: '6/2' }] })
  stage.hear({ cells: [{ cell: TITLE, values: [] }], seen: [{ run: '6', number: 2 }] })
  stage = play(store)
  replace(3, 'bmV3', ['~1', '~2'])
  assert.deepEqual(stage.sent.at(-1)?.writes[0]?.seen, [
    { run: '6', number: 1 },
    { run: '6', number: 2 },
  ])
})

test('the client probes for an accepted write, and resends it after a disk loss', () => {
  const stage = play()
  put(stage, 'b25l')
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
  stage.run(1_000)
  assert.equal(stage.sent.length, 1, 'the write may be on its way back')
  stage.run(5_000)
  assert.deepEqual([stage.sent[1]?.number, stage.sent[1]?.writes], [1, []])
  stage.answer({ type: 'behind', known: 0, isWhole: true, lacking: [] })
  stage.run(1_000)
  assert.deepEqual(
    stage.sent[2]?.writes.map(({ value }) => value),
    ['b25l'],
  )
  stage.answer({ type: 'taken', results: [{ name: '6/1' }] })
  stage.hear({ seen: [{ run: '6', number: 1 }] })
  stage.run(200_000)
  assert.equal(stage.sent.length, 3, 'nothing is missing any more')
})

test('a write on only one replica is retained, and resent after a disk loss', () => {
  const store = createTestStore()
  const stage = play(store)
  const first = { name: '5/1', value: 'b25l', timeMs: 1, sum: 0n }
  put(stage, 'b25l')
  stage.answer({ type: 'taken', results: [{ name: '5/1' }], isAlone: true })
  stage.hear({ cells: [{ cell: TITLE, values: [first] }], seen: [{ run: '5', number: 2 }] })
  assert.deepEqual([shown(stage), stage.device.unsent], [['b25l'], 0])
  stage.hear({ reset: true })
  assert.deepEqual(shown(stage), ['b25l'], 'it stays on the screen')
  stage.hear({ cells: [{ cell: TITLE, values: [first] }], seen: [{ run: '5', number: 2 }] })

  const next = play(store)
  next.run(6_000)
  assert.deepEqual([next.sent[0]?.number, next.sent[0]?.writes], [1, []])
  next.answer({ type: 'behind', known: 0, isWhole: true, lacking: [] })
  next.run(1_000)
  assert.deepEqual(
    next.sent[1]?.writes.map(({ kind, value }) => [kind, value]),
    [['put', 'b25l']],
  )
  next.answer({ type: 'taken', results: [{ name: '6/1' }] })
  next.hear({ cells: [{ cell: TITLE, values: [{ ...first, name: '6/1' }] }], seen: [{ run: '6', number: 2 }] })
  next.run(200_000)
  assert.equal(next.sent.length, 2, 'two copies have it')
})

test('probes back off while a replica is down, but new writes are sent at once', () => {
  const stage = play()
  put(stage, 'b25l')
  stage.answer({ type: 'taken', results: [{ name: '5/1' }], isAlone: true })
  let asked = 1
  for (let minute = 0; minute < 60; minute += 0.5) {
    stage.run(30_000)
    stage.hear({})
    if (stage.sent.length > asked) stage.answer({ type: 'failed', why: 'a copy is away' })
    asked = stage.sent.length
  }
  assert.ok(asked > 5 && asked < 20, `${asked} requests`)
  put(stage, 'dHdv')
  assert.deepEqual([stage.sent.length, stage.sent.at(-1)?.number], [asked + 1, 2])
  stage.answer({ type: 'taken', results: [{ name: '5/2' }], isAlone: true })
  stage.run(6_000)
  assert.deepEqual([stage.sent.length, stage.sent.at(-1)?.number], [asked + 2, 2])
})

test('resending after a disk loss does not resurrect values that others deleted', () => {
  const stage = play()
  const before = { name: '4/1', value: 'b2xk', timeMs: 1, sum: 0n }
  stage.hear({ cells: [{ cell: TITLE, values: [before] }], seen: [{ run: '4', number: 1 }] })
  put(stage, 'b25l')
  stage.answer({ type: 'taken', results: [{ name: '5/1' }], isAlone: true })
  add(stage, 3n)
  stage.answer({ type: 'taken', results: [{ name: '5/3' }], isAlone: true })
  const likes = [{ name: '5/3', value: '', timeMs: 1, sum: 3n }]
  const values = [{ name: '5/1', value: 'b25l', timeMs: 1, sum: 0n }]
  const cells = [
    { cell: TITLE, values },
    { cell: LIKES, values: likes },
  ]
  stage.hear({ cells, seen: [{ run: '5', number: 4 }] })
  const emptied = cells.map(({ cell }) => ({ cell, values: [] }))
  stage.hear({ cells: emptied, seen: [{ run: '5', number: 6 }] })
  stage.run(6_000)
  stage.answer({ type: 'behind', known: 0, isWhole: true, lacking: [] })
  stage.run(1_000)
  assert.deepEqual(
    stage.sent.at(-1)?.writes.map(({ cell, kind, seen }) => [cell, kind, seen]),
    [[TITLE, 'remove', [{ run: '4', number: 1 }]]],
    'what it had replaced stays away, too',
  )
})

const old = [{ name: '5/1', value: 'b2xk', timeMs: 1, sum: 0n }]

test('after a store failure, new writes use the fallback id and stored ones are held back', () => {
  const store = createTestStore()
  const stage = play(store, false)
  add(stage, 3n)
  store.health = 'full'
  add(stage, 4n)
  put(stage, 'b25l')
  assert.equal(stage.device.state.hasFailed, true)
  stage.hear({})
  const [first] = stage.sent
  assert.deepEqual(
    first?.writes.map(({ amount, value }) => `${amount}${value}`),
    ['4', '0b25l'],
  )
  const { identity } = stage.device.state as OfflineState
  assert.notEqual(first?.device, identity.device)
  stage.answer({ type: 'taken', results: [{ name: '5/1' }, { name: '5/2' }] })
  assert.deepEqual([stage.sent.length, stage.device.unsent, stage.device.visibleEntry(LIKES).sum], [1, 1, 7n])
  put(stage, 'dHdv')
  assert.deepEqual([stage.sent[1]?.device, stage.sent[1]?.number], [first?.device, 2])

  store.health = 'well'
  const next = play(store)
  const [question] = next.sent
  assert.deepEqual([question?.device, question?.writes], [first?.device, []])
  next.answer({ type: 'behind', known: 2, isWhole: true, lacking: [] })
  next.hear({})
  assert.deepEqual(
    next.sent[1]?.writes.map(({ amount }) => amount),
    ['3'],
  )
  assert.notEqual(next.sent[1]?.device, first?.device)
})

test('a stale put in a failed store does not reappear beside its replacement', () => {
  const store = createTestStore()
  const stage = play(store, false)
  stage.hear({ cells: [{ cell: TITLE, values: old }], seen: [{ run: '5', number: 1 }] })
  stage.cut()
  put(stage, 'b25l')
  put(stage, 'dHdv')
  store.health = 'full'
  put(stage, 'bmV3')
  stage.hear({})
  assert.deepEqual(
    stage.sent[0]?.writes.map(({ value, seen }) => [value, seen]),
    [['bmV3', [{ run: '5', number: 1 }]]],
    'it replaces what the texts in the store would have replaced',
  )
  stage.answer({ type: 'taken', results: [{ name: '5/2' }] })
  const values = [{ name: '5/2', value: 'bmV3', timeMs: 1, sum: 0n }]
  const news = { cells: [{ cell: TITLE, values }], seen: [{ run: '5', number: 2 }] }
  stage.hear(news)
  assert.deepEqual([shown(stage), stage.device.unsent], [['bmV3'], 0])

  store.health = 'well'
  const next = play(store, false)
  assert.deepEqual(shown(next), ['dHdv'])
  put(next, 'bGFzdA==')
  next.hear({})
  next.answer({ type: 'behind', known: 1, isWhole: true, lacking: [] })
  next.hear(news)
  const why = 'outcome-unknown: the storage had failed, and something newer may have been sent since'
  assert.deepEqual(refusals(next), [`put b25l ${why}`, `put dHdv ${why}`])
  assert.deepEqual(
    next.sent[1]?.writes.map(({ value }) => value),
    ['bGFzdA=='],
  )
})

test('session recovery pulls from a replica that has the earlier session’s writes', () => {
  const store = createTestStore()
  const stage = play(store, false)
  put(stage, 'b25l')
  store.health = 'full'
  put(stage, 'dHdv')
  stage.hear({})
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })

  store.health = 'well'
  const next = play(store)
  next.answer({ type: 'behind', known: 1, isWhole: true, lacking: [] })
  const other = { server: '8', door: '10' }
  next.hear(other)
  assert.deepEqual(
    next.sent.map(({ server, writes }) => [server, writes]),
    [
      ['7', []],
      ['8', []],
    ],
  )
  next.answer({ type: 'behind', known: 1, isWhole: true, lacking: [] })
  const values = [{ name: '5/1', value: 'dHdv', timeMs: 1, sum: 0n }]
  next.hear({ ...other, cells: [{ cell: TITLE, values }], seen: [{ run: '5', number: 1 }] })
  assert.deepEqual([shown(next), refusals(next).length, next.sent.length], [['dHdv'], 1, 2])
})

test('session recovery rejects a stored put if an unreachable replica may know more', () => {
  const store = createTestStore()
  const stage = play(store, false)
  stage.hear({ cells: [{ cell: TITLE, values: old }], seen: [{ run: '5', number: 1 }] })
  stage.cut()
  put(stage, 'b25l')

  const next = play(store)
  for (let asked = 1; asked <= 5; asked++) {
    assert.equal(next.sent.length, asked)
    next.answer({ type: 'behind', known: 1, isWhole: false, lacking: [] })
    next.run(5_000)
  }
  next.hear({})
  assert.deepEqual([shown(next), refusals(next).length, next.sent.length], [['b2xk'], 1, 5])
})

test('the client resumes persisting when a full store has space again', () => {
  const store = createTestStore()
  const stage = play(store, false)
  store.health = 'full'
  add(stage, 1n)
  stage.hear({})
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
  const values = [{ name: '5/1', value: '', timeMs: 1, sum: 1n }]
  stage.hear({ cells: [{ cell: LIKES, values }], seen: [{ run: '5', number: 1 }] })
  store.health = 'well'
  stage.run(20_000)
  add(stage, 2n)
  assert.equal(stage.device.state.hasFailed, false)
  assert.deepEqual([stage.sent[1]?.number, stage.sent[1]?.device === stage.sent[0]?.device], [1, false])
  const next = play(store)
  assert.deepEqual([next.device.visibleEntry(LIKES).sum, next.device.unsent], [3n, 1])
  next.answer({ type: 'behind', known: 0, isWhole: true, lacking: [] })
  assert.deepEqual(next.sent[1], stage.sent[1], 'the batch under way is repeated')
})

test('after any store failure, the next session queries the id that was used', () => {
  const store = createTestStore(() => true)
  const first = play(store, false)
  put(first, 'b25l')
  store.health = 'full'
  put(first, 'dHdv')
  first.hear({})
  first.answer({ type: 'taken', results: [{ name: '5/1' }] })

  store.health = 'well'
  const second = play(store, false)
  store.health = 'full'
  put(second, 'bmV3')
  // From here on commits apply, but report an unknown outcome.
  store.health = 'broken'
  second.hear({})
  second.answer({ type: 'behind', known: 1, isWhole: true, lacking: [] })
  second.hear({ cells: [{ cell: TITLE, values: old }], seen: [{ run: '5', number: 1 }] })
  const [sent] = second.sent.slice(-1)
  assert.deepEqual(
    sent?.writes.map(({ value }) => value),
    ['bmV3'],
  )
  second.answer({ type: 'taken', results: [{ name: '5/2' }] })

  store.health = 'well'
  const third = play(store)
  assert.deepEqual([third.sent[0]?.device, third.sent[0]?.writes], [sent?.device, []])
  third.answer({ type: 'behind', known: 1, isWhole: true, lacking: [] })
  const values = [{ name: '5/2', value: 'bmV3', timeMs: sent?.writes[0]?.timeMs ?? 0, sum: 0n }]
  third.hear({ cells: [{ cell: TITLE, values }], seen: [{ run: '5', number: 2 }] })
  assert.deepEqual([third.sent.length, shown(third), third.device.unsent], [1, ['bmV3'], 0], 'it is not sent twice')
})

test('if the store fails during recovery, the next session queries the later writes', () => {
  for (const isSent of [true, false]) {
    const store = createTestStore(() => true)
    const stage = play(store, false)
    put(stage, 'b25l')
    store.health = 'full'
    if (isSent) add(stage, 1n)
    stage.hear({})
    if (isSent) stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
    stage.hear({ seen: [{ run: '5', number: 1 }] })
    assert.deepEqual([stage.device.state.hasFailed, stage.sent.length], [true, isSent ? 1 : 0])
    store.next.push('well', 'broken')
    stage.run(20_000)
    stage.hear({})
    assert.equal(store.health, 'broken')
    put(stage, 'bmV3')
    const [sent] = stage.sent.slice(-1)
    assert.deepEqual(
      sent?.writes.map(({ value }) => value),
      ['bmV3'],
    )
    store.health = 'well'
    assert.equal(play(store).sent[0]?.device, sent?.device)
  }
})

test('a held-back put does not reappear after a delete that was a no-op on the servers', () => {
  const store = createTestStore()
  const stage = play(store, false)
  put(stage, 'b25l')
  store.health = 'full'
  stage.device.write({ cell: TITLE, kind: 'remove' }, () => undefined)
  stage.hear({})
  stage.answer({ type: 'taken', results: [{}] })
  assert.deepEqual([shown(stage), stage.device.unsent], [[], 0])
  store.health = 'well'
  stage.run(20_000)
  stage.hear({})
  assert.deepEqual([stage.device.state.hasFailed, stage.sent.length], [false, 1])
})

test('an increment whose commit has an unknown outcome is rejected', () => {
  const store = createTestStore()
  const stage = play(store)
  store.health = 'broken'
  add(stage, 1n)
  add(stage, 2n)
  assert.match(refusals(stage).join(), /^add {2}outcome-unknown/)
  assert.deepEqual(
    stage.sent.map(({ writes }) => writes.map(({ amount }) => amount)),
    [['2']],
  )
})

test('stored pending writes are sent after a restart', () => {
  const store = createTestStore()
  put(play(store, false), 'b25l')
  const next = play(store)
  next.answer({ type: 'behind', known: 0, isWhole: true, lacking: [] })
  assert.deepEqual(
    next.sent[1]?.writes.map(({ value }) => value),
    ['b25l'],
  )
})

test('updates that arrive while the store is being cleared are not stored', async () => {
  const store = createTestStore()
  let cleared = (): void => undefined
  const clear: Store['clear'] = (done) => {
    store.records.clear()
    cleared = done
  }
  const stage = play({ ...store, clear })
  const forgotten = createEdge(stage.device, store, new Set()).forget()
  const values = [{ name: '5/1', value: 'b25l', timeMs: 1, sum: 0n }]
  stage.hear({ cells: [{ cell: TITLE, values }], seen: [{ run: '5', number: 1 }] })
  cleared()
  await forgotten
  assert.equal(store.records.size, 0)
})

test('a write drops dependencies lost with a disk, and retries with backoff', () => {
  const stage = play()
  const values = [{ name: '5/1', value: 'b25l', timeMs: 1, sum: 0n }]
  stage.hear({ cells: [{ cell: TITLE, values }], seen: [{ run: '5', number: 1 }] })
  put(stage, 'dHdv')
  assert.deepEqual(stage.sent[0]?.writes[0]?.seen, [{ run: '5', number: 1 }])
  stage.answer({ type: 'behind', known: 0, isWhole: false, lacking: ['5/1'] })
  assert.equal(stage.sent.length, 1)
  stage.run(1_000)
  assert.deepEqual(stage.sent[1]?.writes[0]?.seen, [{ run: '5', number: 1 }])
  stage.answer({ type: 'behind', known: 0, isWhole: true, lacking: ['5/1'] })
  stage.run(1_000)
  assert.deepEqual(stage.sent[2]?.writes[0]?.seen, [])
})

test('values and the version vector are stored atomically', () => {
  const store = createTestStore()
  const moments: boolean[][] = []
  const commit: Store['commit'] = (changes, done) =>
    store.commit(changes, (isStored) => {
      moments.push([store.records.has(`cell ${TITLE}`), store.records.get('seen')?.includes('"5"') ?? false])
      done(isStored)
    })
  const stage = play({ ...store, commit })
  stage.hear({ cells: [{ cell: TITLE, values: old }], seen: [{ run: '5', number: 1 }] })
  assert.deepEqual(moments.at(-1), [true, true])
  for (const [hasValue, hasSeen] of moments) assert.equal(hasValue, hasSeen)
})

test('retained writes expire after half a year, before servers forget the client', () => {
  const store = createTestStore()
  const stage = play(store)
  put(stage, 'b25l')
  stage.answer({ type: 'taken', results: [{ name: '5/1' }], isAlone: true })
  stage.hear({
    cells: [{ cell: TITLE, values: [{ name: '5/1', value: 'b25l', timeMs: 1, sum: 0n }] }],
    seen: [{ run: '5', number: 2 }],
  })
  const [name = '', text = '{}'] = Array.from(store.records).find(([one]) => one.startsWith('kept ')) ?? []
  assert.notEqual(name, '')
  store.records.set(name, JSON.stringify({ ...JSON.parse(text), timeMs: -200 * 86_400_000 }))

  const next = play(store)
  next.run(200_000)
  assert.deepEqual([next.sent.length, store.records.has(name)], [0, false])
})
