/** Exact watch events, and bounded time and memory with many watchers, slow watchers and large spaces. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, text, utf8 } from '../../platform/base/index.ts'
import { decodeEntryKey, prefixesOf } from './entry-keys.ts'
import type { ScriptedReplica } from './scripted-peers.testkit.ts'
import { cellWith, changeOf, names, putOf, register, scriptedReplica, upTo } from './scripted-peers.testkit.ts'
import type { Watching, WatchUpdate, WatchSpec } from './watch-types.ts'

type Watch = Watching & {
  hasRoom: boolean
  readonly news: WatchUpdate[]
  /** Events since the last call: entry names, `reset`, and `whole` for each version vector. */
  told(): readonly string[]
}

/** Watches the registers with these name prefixes. */
function watch({ copy }: ScriptedReplica, beginnings: readonly string[], spec: Partial<WatchSpec> = {}): Watch {
  const prefixes = beginnings.map((one) => register(one).subarray(0, -2))
  const news: WatchUpdate[] = []
  const tell = (one: WatchUpdate): boolean => news.push(one) > 0 && own.hasRoom
  const opened = copy.watch({ prefixes, after: undefined, withExisting: false, ...spec }, { deliver: tell, end() {} })
  assert.ok(opened.ok && news.length === 0)
  const told = (): readonly string[] =>
    news
      .splice(0)
      .flatMap(({ isReset, cells, vector }) =>
        [
          isReset ? ['reset'] : [],
          cells.map(({ key }) => text(decodeEntryKey(key)?.name ?? key)),
          vector === undefined ? [] : ['whole'],
        ].flat(),
      )
  const own: Watch = { ...opened.value, hasRoom: true, news, told }
  return own
}

test('each watcher receives only its own entries, until it closes', () => {
  const scene = scriptedReplica(0, 1_000)
  scene.write(putOf('a0'))
  const all = [['a'], ['a'], ['b'], ['ab', 'c'], ['abcdefg']].map((beginnings) => watch(scene, beginnings))
  const told = (): readonly string[] => all.map((one) => one.told().join(' '))
  const write = (): void => scene.write(...['a', 'ab', 'b', 'c', 'd'].map((name) => putOf(name)))
  scene.run(1)
  assert.deepEqual(told(), Array(5).fill('whole'))
  const expected = ['a ab whole', 'a ab whole', 'b whole', 'ab c whole', '']
  for (const [place, one] of all.entries()) {
    write()
    assert.deepEqual(told(), expected)
    for (let i = 0; i < 2; i++) one.close()
    expected[place] = ''
  }
  const [again, closed] = [watch(scene, ['a']), watch(scene, ['a'], { withExisting: true })]
  closed.close()
  scene.run(1)
  write()
  assert.deepEqual([again.told(), closed.told()], [['whole', 'a', 'ab', 'whole'], []])
})

test('an exact-name watch ignores longer and shorter names', () => {
  const scene = scriptedReplica(0, 1_000)
  const one = watch(scene, [], { prefixes: prefixesOf({ name: utf8('ab'), map: EMPTY, prefix: false }) })
  scene.run(1)
  scene.write(...['a', 'ab', 'abc'].map((name) => putOf(name)))
  assert.deepEqual(one.told(), ['whole', 'ab', 'whole'])
})

test('an initial scan sends every entry once, in bounded batches', () => {
  const scene = scriptedReplica(0, 1_000)
  const [small, large] = [names(2_100, 'b'), names(9, 'd')]
  scene.write(...['a', ...small, 'c', 'e'].map((name) => putOf(name)), ...large.map((name) => putOf(name, 100_000)))
  const one = watch(scene, ['d', 'b'], { withExisting: true })
  scene.run(1)
  assert.deepEqual(
    one.news.map(({ cells }) => cells.length).filter((count) => count > 0),
    [3, 3, 3, 1_000, 1_000, 100],
  )
  assert.deepEqual([one.told(), scene.machine.strain.open.size], [['reset', ...large, ...small, 'whole'], 0])
})

test('a blocked watcher receives nothing until it resumes, then all changes', () => {
  for (const count of [3, 256, 600]) {
    const scene = scriptedReplica(0, 1_000)
    const one = watch(scene, ['n'])
    one.hasRoom = false
    scene.run(1)
    one.told()
    for (const name of names(count)) scene.write(putOf(name), putOf('other'))
    assert.deepEqual(one.told(), [])
    one.hasRoom = true
    one.resume()
    scene.run(1_000)
    const told = one.told()
    assert.deepEqual([[...new Set(told.filter((name) => name !== 'whole'))], told.at(-1)], [names(count), 'whole'])
  }
})

test('a blocked watcher buffers few keys, and is reset if the log lost the rest', () => {
  for (const count of [256, 257]) {
    const scene = scriptedReplica(0, 0)
    const one = watch(scene, ['n'])
    one.hasRoom = false
    scene.run(1)
    one.told()
    scene.write(...names(count).map((name) => putOf(name)))
    scene.run(1_000)
    one.hasRoom = true
    one.resume()
    scene.run(10)
    const told = one.told()
    assert.equal(told.includes('reset'), count > 256)
    assert.deepEqual(told.slice(told.indexOf('reset') + 1), [...names(count), 'whole'])
  }
})

test('a resumed watcher receives only what it missed, including writes during catch-up', () => {
  const scene = scriptedReplica(1, 1_000)
  scene.write(putOf('n seen'))
  const [own = 0n] = scene.copy.vector.keys()
  scene.write(putOf('n also seen'), putOf('n missed'), putOf('other'))
  for (const name of names(20)) scene.write(putOf(name))
  const [one, closed] = [watch(scene, ['n'], { after: upTo(2, own) }), watch(scene, ['n'], { after: upTo(2, own) })]
  scene.run(0)
  closed.close()
  scene.write(putOf('n new'))
  scene.run(100)
  const told = one.told()
  assert.deepEqual([...new Set(told)].filter((name) => name !== 'whole').toSorted(), [
    'n missed',
    'n new',
    ...names(20),
  ])
  assert.deepEqual([told.indexOf('whole'), closed.told()], [told.length - 1, []])
})

test('a resumed watcher that missed nothing gets only a progress notification', () => {
  const scene = scriptedReplica(0, 1_000)
  scene.write(putOf('n'))
  const one = watch(scene, ['n'], { after: scene.copy.vector })
  scene.run(10)
  assert.deepEqual(one.told(), ['whole'])
})

test('a watcher ahead of the replica waits a second, then is reset', () => {
  for (const end of ['arrives', 'never', 'closed', 'compared']) {
    const scene = scriptedReplica(1, 1_000)
    const one = watch(scene, ['n'], { after: upTo(2) })
    scene.say(1, { type: 'changes', changes: [changeOf(1, 'n1')] })
    scene.run(500)
    scene.write(putOf('n own'))
    scene.run(480)
    assert.deepEqual(one.told(), [])
    if (end === 'arrives') scene.say(1, { type: 'changes', changes: [changeOf(2, 'n2')] })
    if (end === 'closed') one.close()
    if (end === 'compared')
      scene.say(1, { type: 'cells', stream: 1, sequence: 0, vector: upTo(2), cells: [cellWith('n1')], isLast: true })
    scene.run(40)
    const anew = ['reset', 'n own', 'n1', 'whole']
    assert.deepEqual(one.told(), end === 'arrives' ? ['n own', 'whole'] : end === 'closed' ? [] : anew, end)
    scene.run(5_000)
    scene.write(putOf('n later'))
    assert.deepEqual(one.told(), end === 'closed' ? [] : ['n later', 'whole'], end)
  }
})

test('a failed merge pauses watches without resetting them', () => {
  const scene = scriptedReplica(1, 1_000)
  scene.write(putOf('n1'))
  const [old, one] = [watch(scene, ['n']), watch(scene, ['n'], { withExisting: true })]
  scene.machine.strain.failsCommits = true
  scene.say(1, { type: 'cells', stream: 1, sequence: 0, vector: upTo(1), cells: [], isLast: true })
  scene.run(10)
  assert.deepEqual([old.told(), one.told()], [['whole'], ['reset', 'n1', 'whole']])
})

test('an idle watcher gets progress notifications, so it can resume despite compaction', () => {
  const scene = scriptedReplica(0, 80)
  const [idle, busy] = [watch(scene, ['a']), watch(scene, ['n'])]
  for (const name of names(35)) scene.write(putOf(name))
  const reached = ({ news }: Watch): readonly number[] => news.flatMap(({ vector }) => [...(vector?.values() ?? [])])
  assert.deepEqual([reached(idle), reached(busy).length], [[10, 20, 30], 35])
})

test('a replica accepts 10,000 watchers and notifies at most 1,000 per turn', () => {
  const scene = scriptedReplica(0, 1_000)
  const crowd = Array.from({ length: 1_010 }, () => watch(scene, ['n']))
  scene.run(1)
  for (const one of crowd) one.told()
  let most = 0
  let before = 0
  scene.machines.onTurn = () => {
    const told = crowd.filter(({ news }) => news.length > 0).length
    most = Math.max(most, told - before)
    before = told
  }
  scene.write(putOf('n'))
  scene.run(10)
  assert.deepEqual([most, new Set(crowd.map((one) => one.told().join()))], [1_000, new Set(['n,whole'])])
  const open = (): unknown => {
    const opened = scene.copy.watch(
      { prefixes: [], after: undefined, withExisting: false },
      { deliver: () => true, end() {} },
    )
    return opened.ok || opened.error.code
  }
  for (let count = crowd.length; count < 10_000; count++) assert.equal(open(), true)
  assert.equal(open(), 'too-many-requests')
  crowd[0]?.close()
  assert.equal(open(), true)
})

test('a watcher gets a version vector only after the last catch-up step', () => {
  const scene = scriptedReplica(0, 1_000)
  const one = watch(scene, ['n'])
  one.hasRoom = false
  scene.run(1)
  one.told()
  scene.write(...names(9).map((name) => putOf(name, 100_000)))
  one.hasRoom = true
  one.resume()
  scene.run(10)
  assert.deepEqual([one.news.length, one.told()], [3, [...names(9), 'whole']])
})
