/** `skein site` between real clusters. `src/ops/sites/` tests the protocol, and `site-kills.long.test.ts` crashes. */
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { runHere, startSkein, untilTrue } from '../cli.testkit.ts'
import { linkSites, scratch, startSite, succeed, syncWords, type Site } from './site.testkit.ts'

async function assertRefused(words: readonly string[], reason: RegExp, code = 1): Promise<void> {
  const ran = await runHere(words)
  assert.match(ran.stderr, reason)
  assert.equal(ran.code, code, ran.stderr)
}

test('two clusters share a space through a directory', async (t) => {
  const root = scratch(t)
  const earth = await startSite(t, root, 'earth')
  const mars = await startSite(t, root, 'mars')
  await earth.crew.counter('days').add(5)
  await earth.crew.set('aboard').add('ann')
  const { key, via } = await linkSites(root, earth, mars)
  const once = (site: Site, ...extra: readonly string[]) => succeed(...syncWords(site, via, '--once', ...extra))
  const folderOf = ({ name }: Site): string => join(via, readdirSync(via)[0] ?? '', name)
  const settle = async (): Promise<void> => {
    for (const site of [earth, mars, earth, mars]) await once(site)
  }

  await t.test('writes of both sides merge, and acknowledged bundles leave the carrier', async () => {
    await mars.crew.counter('days').add(2)
    // Larger than a fragment, and than a delta.
    await mars.crew.register('map').put('x'.repeat(1_300_000))
    assert.match((await once(earth)).stdout, /not heard yet\n {2}out {2}1 bundle .* unacknowledged/)
    await settle()
    for (const site of [earth, mars]) {
      assert.equal(await site.crew.counter('days').get(), 7)
      assert.equal((await site.crew.register('map').get())?.length, 1_300_000)
      assert.deepEqual(await site.crew.set('aboard').values(), ['ann'])
      assert.match((await succeed('site', 'status', '--dir', site.link)).stdout, /last heard .*\n.*all acknowledged/)
      assert.equal(readdirSync(folderOf(site)).length, 1, 'the last heartbeat')
    }
  })

  await t.test('files with the secret are private, and are never overwritten', async () => {
    for (const file of [key, join(earth.link, 'link.json'), join(mars.link, 'link.json')])
      assert.equal(statSync(file).mode & 0o777, 0o600)
    const before = readFileSync(key)
    const invite = ['site', 'invite', 'venus', '--as', 'earth', '--space', 'crew', ...earth.at]
    await assertRefused([...invite, '--dir', join(root, 'other'), '--out', key], /exists already/)
    await assertRefused([...invite, '--dir', earth.link, '--out', join(root, 'venus.key')], /has another link/)
    await assertRefused(['site', 'join', key, '--as', 'earth', '--dir', mars.link, ...mars.at], /has another link/)
    await assertRefused(['site', 'join', key, '--as', 'venus', '--dir', mars.link], /links earth and mars/, 3)
    const notKey = join(root, 'notes.json')
    writeFileSync(notKey, '{}')
    await assertRefused(['site', 'join', notKey, '--as', 'mars', '--dir', mars.link], /is not the key file/)
    assert.deepEqual(readFileSync(key), before)
  })

  await t.test('a new link refuses the files of an earlier one, and the key stays off the carrier', async () => {
    const stale = join(root, 'stale')
    cpSync(join(earth.link, 'ledger'), join(stale, 'ledger'))
    const invite = ['site', 'invite', 'venus', '--as', 'earth', '--space', 'crew', '--out', join(root, 'venus.key')]
    await assertRefused([...invite, '--dir', stale, ...earth.at], /ledger exists already/)
    await assertRefused(['site', 'join', key, '--as', 'mars', '--dir', stale, ...mars.at], /ledger exists already/)
    assert.deepEqual(readdirSync(stale), ['ledger'])
    for (const carrier of [earth.link, root])
      await assertRefused(syncWords(earth, carrier, '--once'), /must be outside the carrier/, 3)
  })

  await t.test('a lost bundle holds back later ones until it is resent to a blank carrier', async () => {
    await earth.crew.set('aboard').delete('ann')
    await once(earth)
    const [lost = ''] = readdirSync(folderOf(earth)).sort().slice(-1)
    await earth.crew.set('aboard').add('bob')
    await once(earth)
    truncateSync(join(folderOf(earth), lost), 100)
    const damaged = await runHere(syncWords(mars, via, '--once'))
    assert.match(damaged.stdout, /1 bundle waits for an earlier one, 1 file was refused\n.*fails authentication/)
    assert.deepEqual([damaged.code, await mars.crew.set('aboard').values()], [1, ['ann']])
    rmSync(via, { recursive: true })
    await assertRefused(syncWords(earth, via, '--once'), /the carrier .* is not there/)
    mkdirSync(via)
    await settle()
    assert.deepEqual(await mars.crew.set('aboard').values(), ['bob'])
  })

  await t.test('--queue deletes what it has read, but no agent deletes a foreign file', async () => {
    await earth.crew.counter('days').add(1)
    await once(earth, '--queue')
    const foreign = ['notes.txt', `${'0'.repeat(12)}-${'1'.repeat(16)}-${'2'.repeat(16)}.bundle`]
    for (const name of foreign) writeFileSync(join(folderOf(earth), name), 'not ours')
    await assertRefused(syncWords(mars, via, '--once', '--queue'), /refused .*: it is not a bundle/)
    assert.equal(await mars.crew.counter('days').get(), 8)
    assert.deepEqual(readdirSync(folderOf(earth)).sort(), foreign.toSorted())
    await once(earth)
    for (const name of foreign) rmSync(join(folderOf(earth), name))
  })

  await t.test('the metadata files that macOS adds on a stick are not taken for bundles', async () => {
    const sidecar = join(folderOf(earth), '._000000000001.bundle')
    writeFileSync(sidecar, 'AppleDouble')
    await once(mars)
    rmSync(sidecar)
  })

  await t.test('--full repairs a one-way link', async () => {
    await earth.crew.counter('days').add(1)
    await once(earth, '--queue')
    rmSync(folderOf(earth), { recursive: true })
    await earth.crew.set('aboard').add('cyd')
    await once(earth, '--queue')
    assert.equal((await runHere(syncWords(mars, via, '--once', '--queue'))).code, 1, 'a bundle waits for the lost one')
    rmSync(folderOf(mars), { recursive: true })
    assert.equal(await mars.crew.counter('days').get(), 8)
    await once(earth, '--queue', '--full')
    await once(mars, '--queue')
    assert.equal(await mars.crew.counter('days').get(), 9)
  })

  await t.test('a restored space cannot join, and a linked one cannot be restored into', async () => {
    const backup = join(root, 'crew.backup')
    await succeed('backup', 'create', backup, '--space', 'crew', ...earth.at)
    await succeed('restore', backup, '--space', 'restored', ...mars.at)
    const joinAs = (space: string) => [
      'site',
      'join',
      key,
      '--as',
      'mars',
      '--space',
      space,
      '--dir',
      join(root, space),
    ]
    await assertRefused([...joinAs('restored'), ...mars.at], /has been written to/)
    await assertRefused([...joinAs('default'), ...mars.at], /needs an available one/)
    await succeed('space', 'create', 'empty', '--available', ...mars.at)
    await succeed(...joinAs('empty'), ...mars.at)
    await assertRefused(['restore', backup, '--space', 'empty', ...mars.at], /is linked with other sites/)
  })

  await t.test('a running agent locks its directory, serves metrics, and survives a kill', async () => {
    const start = () => startSkein(syncWords(mars, via, '--every', '100ms', '--listen', '127.0.0.1:0', '--json'))
    const first = start()
    const { metrics } = JSON.parse(await first.line(/"ready"/)) as { metrics: string }
    await assertRefused(syncWords(mars, via, '--once'), /data-in-use/)
    await mars.crew.counter('days').add(1)
    const unacknowledged = /^skein_site_unacknowledged_seconds\{peer="earth",space="crew"\} (?!0$)/m
    await untilTrue('a change is outstanding', async () => unacknowledged.test(await (await fetch(metrics)).text()))
    first.child.kill('SIGKILL')
    await first.ended()
    const second = start()
    await second.line(/"ready"/)
    await untilTrue('earth has the change', async () => {
      await once(earth)
      return (await earth.crew.counter('days').get()) === 10
    })
    second.child.kill('SIGTERM')
    assert.equal((await second.ended()).code, 0, second.stderr())
  })
})
