/** Tests the offline client with a failing, recovering or slow store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestStore, type TestStore } from './device.testkit.ts'
import { withCommitQueue } from './commit-queue.ts'
import { keyOf } from './keys.ts'
import { add, LIKES, play, put, refusals, shown, TITLE } from './scripted-remote.testkit.ts'
import type { Store } from './types.ts'

test('queued commits are merged, and fail after a failed commit', () => {
  for (const health of ['well', 'full', 'broken'] as const) {
    const slow = createTestStore(() => false, true)
    const store = withCommitQueue(slow)
    const told: unknown[] = []
    const commit = (name: string): void => store.commit(new Map([[name, '1']]), (isStored) => told.push(isStored))
    for (const name of ['a', 'b', 'c']) commit(name)
    slow.next.push(health, 'well')
    slow.answer()
    assert.equal(slow.late?.length, health === 'well' ? 1 : 0)
    for (const name of ['d', 'e']) commit(name)
    store.close(() => undefined)
    slow.answerAll()
    const first = { well: [true, true, true], full: [false, false, false], broken: [undefined, false, false] }[health]
    assert.deepEqual(
      [told, [...slow.records.keys()].join('')],
      [[...first, true, true], health === 'well' ? 'abcde' : 'de'],
    )
  }
})

test('a full store is retried every 10 s, and one in an unknown state never', () => {
  for (const health of ['full', 'broken'] as const) {
    const store = createTestStore()
    let commits = 0
    const commit: Store['commit'] = (changes, done) => void (++commits && store.commit(changes, done))
    const stage = play({ ...store, commit }, false)
    store.health = health
    put(stage, 'b25l')
    commits = 0
    for (let second = 0; second < 35; second++) {
      stage.run(1_000)
      put(stage, 'b25l')
    }
    assert.equal(commits, health === 'full' ? 3 : 0)
  }
})

/** Returns a store that is synchronous until `slow.isOn` is set. */
function slowLater(isTaken: boolean): { store: TestStore; face: Store; slow: { isOn: boolean } } {
  const store = createTestStore(() => isTaken, true)
  const slow = { isOn: false }
  const commit: Store['commit'] = (changes, done) => {
    store.commit(changes, done)
    if (!slow.isOn) store.answerAll()
  }
  return { store, face: { ...store, commit }, slow }
}

test('each increment is stored, sent or rejected exactly once, whatever fails during store recovery', () => {
  for (const health of ['well', 'full', 'broken'] as const)
    for (const isTaken of [true, false])
      for (let step = 0; step < 3; step++) {
        const { store, face, slow } = slowLater(isTaken)
        const stage = play(face, false)
        store.health = 'full'
        add(stage, 1n)
        stage.run(11_000)
        store.health = 'well'
        slow.isOn = true
        store.next.push(...Array<'well'>(step).fill('well'), health)
        // Recovery takes three commits, and the application writes during each.
        add(stage, 2n)
        for (const amount of [4n, 8n, 16n]) {
          add(stage, amount)
          store.answer()
        }
        slow.isOn = false
        store.answerAll()
        if (health === 'full') store.health = 'well'
        stage.run(11_000)
        add(stage, 32n)
        const title = `${health} in commit ${step}`
        const sumOf = (writes: Iterable<{ readonly amount: string }>): number =>
          Array.from(writes).reduce((sum, { amount }) => sum + Number(amount), 0)
        assert.equal(stage.device.state.hasFailed, health === 'broken', title)
        const stored = Number(
          play({ ...createTestStore(), load: (done) => store.load(done) }, false).device.visibleEntry(LIKES).sum,
        )
        const handedBack = sumOf(Array.from(stage.device.state.rejected.values(), ({ write }) => write))
        stage.changeNetwork()
        stage.hear({})
        const sent = sumOf(stage.sent[0]?.writes ?? [])
        if (health !== 'broken') assert.deepEqual([stored, sent, handedBack], [63, 63, 0], title)
        else assert.deepEqual([stored & sent, handedBack & sent, stored | sent | handedBack], [0, 0, 63], title)
      }
})

test('a batch that could not be stored is not sent under the stored client id', () => {
  const store = createTestStore()
  const stage = play(store)
  store.next.push('well', 'full')
  add(stage, 1n)
  assert.equal(stage.sent.length, 0)
  add(stage, 2n)
  assert.deepEqual(
    stage.sent.map(({ writes }) => writes.map(({ amount }) => amount)),
    [['2']],
  )
})

test('in-memory writes are resent after a disk loss, or under a new id if theirs was used before', () => {
  const store = createTestStore()
  const stage = play(store)
  store.health = 'full'
  add(stage, 1n)
  stage.answer({ type: 'copied' })
  stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
  stage.run(3_000)
  stage.answer({ type: 'behind', known: 0, isWhole: true, lacking: [] })
  const [first, second] = stage.sent
  assert.notEqual(first?.device, second?.device)
  assert.deepEqual(
    stage.sent.slice(1).map(({ device, number, writes }) => [device, number, writes.length]),
    [1, 0, 1].map((length) => [second?.device, 1, length]),
  )
  assert.deepEqual(refusals(stage), [])
})

test('a held-back put is sent if its register is unchanged', () => {
  const held = (...names: readonly string[]) => ({
    cells: [{ cell: TITLE, values: names.map((name) => ({ name, value: 'b2xk', timeMs: 1, sum: 0n })) }],
  })
  const stories = [
    { before: ['4/1'], after: ['4/1'], isSent: true },
    { before: ['4/1', '4/2'], after: ['4/1'], isSent: false },
    { before: ['4/1', '4/2'], after: ['4/1', '4/3'], isSent: false },
    { before: [], after: [], isSent: false },
  ]
  for (const { before, after, isSent } of stories) {
    const store = createTestStore()
    const stage = play(store)
    stage.hear(held(...before))
    stage.cut()
    put(stage, 'bmV3')
    const next = play(store)
    next.answer({ type: 'failed', why: 'no answer' })
    assert.equal(next.sent.length, 1, 'it pauses before it asks again')
    next.run(200)
    next.answer({ type: 'behind', known: 1, isWhole: true, lacking: [] })
    next.hear({ whole: false })
    assert.deepEqual([next.counts.pulls, next.sent.length, refusals(next)], [2, 2, []])
    next.hear(held(...after))
    assert.deepEqual([shown(next).includes('bmV3'), next.sent.length], [isSent, isSent ? 3 : 2])
  }
})

test('the batch in a failed store is repeated if servers accepted it, and otherwise rebuilt', () => {
  for (const known of [0, 1]) {
    const store = createTestStore()
    const stage = play(store)
    add(stage, 1n)
    const [batch] = stage.sent
    const next = play(store)
    next.answer({ type: 'behind', known: 1, isWhole: true, lacking: [] })
    const question = next.sent[1]
    assert.deepEqual([question?.device, question?.attempt, question?.writes], [batch?.device, batch?.attempt, []])
    assert.ok((question?.number ?? 0) > 2 ** 32, 'no device has come so far, so the servers say how far it is')
    next.answer({ type: 'behind', known, isWhole: true, lacking: [] })
    next.hear({})
    assert.deepEqual([next.sent[2]?.device === batch?.device, next.sent[2]?.writes], [known === 1, batch?.writes])
  }
})

test('sending continues if the space is recreated while a batch is being stored', () => {
  const { store, face, slow } = slowLater(true)
  const stage = play(face)
  slow.isOn = true
  put(stage, 'b25l')
  store.answer()
  stage.hear({ life: '2' })
  slow.isOn = false
  store.answerAll()
  stage.hear({ life: '2' })
  put(stage, 'dHdv')
  assert.deepEqual(
    stage.sent.map(({ life, writes }) => [life, writes.length]),
    [['2', 1]],
  )
})

test('a write whose commit fails with a batch or probe is sent at once without it', () => {
  for (const isQuestion of [false, true]) {
    const { store, face, slow } = slowLater(true)
    const stage = play(face)
    if (isQuestion) {
      add(stage, 1n)
      stage.answer({ type: 'taken', results: [{ name: '5/1' }] })
    }
    slow.isOn = true
    if (isQuestion) stage.hear({ seen: [{ run: '4', number: 1 }] })
    else add(stage, 1n)
    add(stage, 2n)
    if (isQuestion) stage.run(3_000)
    store.next.push('well', 'full')
    store.answerAll()
    assert.deepEqual(
      stage.sent.at(-1)?.writes.map(({ amount }) => amount),
      ['2'],
    )
  }
})

test('writes accepted under an old client id are never resent during store recovery', () => {
  for (let step = 0; step <= 3; step++) {
    const { store, face, slow } = slowLater(true)
    const stage = play(face)
    add(stage, 1n)
    stage.answer({ type: 'taken', results: [{ name: '5/1' }], isAlone: true })
    store.health = 'full'
    add(stage, 2n)
    stage.answer({ type: 'taken', results: [{ name: '5/2' }], isAlone: true })
    stage.cut()
    stage.run(11_000)
    store.health = 'well'
    slow.isOn = true
    stage.device.connect()
    stage.hear({})
    for (let i = 0; i < step; i++) store.answer()
    const values = [{ name: '5/1', value: '', timeMs: 1, sum: 3n }]
    stage.hear({ cells: [{ cell: LIKES, values }], seen: [{ run: '5', number: 2 }] })
    slow.isOn = false
    store.answerAll()
    add(stage, 4n)
    stage.answer({ type: 'taken', results: [{ name: '5/3' }], isAlone: true })
    stage.run(3_000)
    stage.answer({ type: 'behind', known: 0, isWhole: true, lacking: [] })
    assert.deepEqual(
      [stage.device.state.hasFailed, stage.sent.at(-1)?.writes.map(({ amount }) => amount)],
      [false, ['4']],
    )
  }
})

test('session recovery trusts one replica after five inconclusive queries', () => {
  const store = createTestStore()
  put(play(store, false), 'b25l')
  const next = play(store)
  for (let asked = 1; asked <= 5; asked++) {
    assert.deepEqual([next.sent.length, next.sent.at(-1)?.writes], [asked, []])
    next.answer({ type: 'behind', known: 0, isWhole: false, lacking: [] })
    next.run(4_000)
  }
  assert.deepEqual([next.sent[5]?.writes.length, next.counts.pulls], [1, 1])
})

test('a stored put counts as already sent only if servers have it with the same timestamp', () => {
  for (const [value, timeMs, isSame] of [
    ['bmV3', 0, true],
    ['bmV3', 1, false],
    ['b2xk', 0, false],
  ] as const) {
    const store = createTestStore()
    const first = play(store, false)
    put(first, 'bmV3')
    first.device.write({ cell: keyOf('SET', 'tags', 'a'), kind: 'remove' }, () => undefined)
    const next = play(store, false)
    put(next, 'bGFzdA==')
    next.hear({})
    next.answer({ type: 'behind', known: 1, isWhole: true, lacking: [] })
    next.hear({ cells: [{ cell: TITLE, values: [{ name: '5/1', value, timeMs, sum: 0n }] }] })
    const sent = next.sent[1]?.writes.map(({ kind, seen }) => `${kind} ${seen.length}`)
    assert.deepEqual([refusals(next).length, sent], isSame ? [0, ['remove 0', 'put 1']] : [1, ['remove 0', 'put 0']])
  }
})

test('the client does not probe for writes in a failed store, whose id it cannot use', () => {
  for (const hasComeBack of [false, true]) {
    const store = createTestStore()
    const stage = play(store)
    put(stage, 'b25l')
    stage.answer({ type: 'taken', results: [{ name: '5/1' }], isAlone: true })
    store.health = 'broken'
    stage.hear({ seen: [{ run: hasComeBack ? '5' : '4', number: 1 }] })
    stage.run(30_000)
    assert.deepEqual([stage.device.state.hasFailed, stage.sent.length], [true, 1])
  }
})

test('an unaccepted batch is removed from the store, even if all its writes are rejected', () => {
  const store = createTestStore()
  put(play(store), 'b25l')
  const next = play(store)
  for (const known of [1, 0]) next.answer({ type: 'behind', known, isWhole: true, lacking: [] })
  next.hear({})
  assert.deepEqual([refusals(next).length, play(store).sent], [1, []])
})
