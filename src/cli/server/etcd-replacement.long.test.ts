/** Replaces Debian's etcd with `skein etcd` on the same command line, by following the migration hint. */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { promisify } from 'node:util'
import { missing } from '../../../test/compatibility/etcd/etcd.testkit.ts'
import { freePortRange, skein, startSkein, temporaryDirectory, untilTrue } from '../cli.testkit.ts'

const skip = missing('etcd') || missing('etcdctl')
const temporary = temporaryDirectory()
after(() => temporary.remove())

const run = promisify(execFile)
/** Splits a line as a shell does. */
const wordsOf = async (line: string): Promise<string[]> =>
  (await run('sh', ['-c', `printf '%s\\0' ${line}`])).stdout.split('\0').slice(0, -1)

for (const hasWalDirectory of [false, true])
  test(`skein etcd takes over the data of an etcd${hasWalDirectory ? ' with --wal-dir' : ''}`, { skip }, async () => {
    const [port, data] = [await freePortRange(2), join(temporary.path, `etcd's $data ${hasWalDirectory}`)]
    const url = `http://127.0.0.1:${port}`
    const flags = [`-advertise-client-urls=${url}`, '-listen-client-urls', url, '--snapshot-count', '50000']
    if (hasWalDirectory) flags.push(`--wal-dir=${join(temporary.path, 'wal')}`)
    const token = '--initial-cluster-token=our shop'
    const ctl = async (...words: readonly string[]): Promise<string> => {
      const env = { ...process.env, ETCDCTL_API: '3' }
      return (await run('etcdctl', [`--endpoints=127.0.0.1:${port}`, ...words], { env })).stdout.trim()
    }
    const advice = async (): Promise<string> => {
      const refused = await skein(['etcd', ...flags, token, '--data-dir', data])
      assert.equal(refused.code, 1)
      return refused.stderr
    }
    const own = [token, '--data-dir', data, `--listen-peer-urls=http://127.0.0.1:${port + 1}`]
    const old = spawn('etcd', [...flags, ...own], { stdio: 'ignore' })
    try {
      await untilTrue('the etcd answers', async () => (await ctl('get', 'settings').catch(() => undefined)) === '')
      for (const value of ['one', 'two']) await ctl('put', 'settings', value)
      if (hasWalDirectory) await ctl(...(await wordsOf(/\(etcdctl (.*?)\), /.exec(await advice())?.[1] ?? '')))
    } finally {
      old.kill('SIGTERM')
      await once(old, 'exit')
    }
    const revision = async (): Promise<number> =>
      (JSON.parse(await ctl('get', 'settings', '-w', 'json')) as { header: { revision: number } }).header.revision

    const [, target = '', command = ''] = /(--data-dir .*): skein (restore .*)/.exec(await advice()) ?? []
    const restored = await skein(await wordsOf(command))
    assert.equal(restored.code, 0, `${command}: ${restored.stderr}`)
    assert.ok((await advice()).includes(`taken over already: start this again with ${target}\n`))
    for (const last of ['two', 'three']) {
      // As in etcd, the token counts at the first start only.
      const extra = last === 'two' ? [token] : ['--initial-cluster-state=existing']
      const running = startSkein(['etcd', ...flags, ...extra, ...(await wordsOf(target))])
      await running.line(/^serving default/)
      assert.equal(await ctl('get', 'settings', '--print-value-only'), last)
      assert.equal(await revision(), last === 'two' ? 3 : 4)
      await ctl('put', 'settings', 'three')
      running.child.kill('SIGTERM')
      await running.ended()
    }
    if (!hasWalDirectory) return
    const unmounted = await skein(['etcd', ...flags, '--data-dir', join(temporary.path, 'empty')])
    assert.match(unmounted.stderr, /has no data, but --wal-dir .* has the write-ahead log of an etcd/)
  })
