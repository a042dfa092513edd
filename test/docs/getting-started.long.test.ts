/** Follows the quick start and its sequel with other ports. Each command must print what its comment says. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { freePortRange, runHere, temporaryDirectory, untilTrue } from '../../src/cli/cli.testkit.ts'
import { repository } from '../architecture/sources.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { Application } from './recipes.testkit.ts'
import { manual } from './pages.testkit.ts'

const blocksIn = (page: string, language: string): string =>
  [...page.matchAll(new RegExp(`^\`{3}${language}\\n([^]*?)^\`{3}$`, 'gm'))].map(([, code]) => code).join('')

function textFrom(page: string, heading: string): string {
  const text = readFileSync(join(manual(), 'docs', page), 'utf8')
  assert.ok(text.includes(heading), heading)
  return text.slice(text.indexOf(heading))
}

test('one embedded server runs a job, grows to three, and survives a kill', { skip: missing('curl') }, async (t) => {
  const directory = temporaryDirectory()
  const instances: Application[] = []
  t.after(async () => {
    await Promise.all(instances.map(async (instance) => instance.kill()))
    await directory.remove()
  })
  const port = await freePortRange(8)
  const page = [textFrom('getting-started.md', '## Embed a server'), textFrom('first-cluster.md', '## Start two more')]
    .join('')
    .replace(/\b(771|300)(\d)\b/g, (_, base, n) => String(port + Number(n) + (base === '300' ? 4 : 0)))
  mkdirSync(join(directory.path, 'node_modules'))
  symlinkSync(repository(), join(directory.path, 'node_modules/skein'))
  writeFileSync(join(directory.path, 'app.mjs'), blocksIn(page, 'js'))

  let endpoints = ''
  for (const line of blocksIn(page, 'sh').trim().split('\n')) {
    const [command = '', expected = ''] = line.split(/ +# /)
    const [program, ...args] = command.replaceAll("'", '').split(' ')
    if (program === 'node') {
      const instance = new Application(directory.path, args)
      instances.push(instance)
      await instance.prints(expected)
    } else if (program === 'curl') {
      const { stdout } = await promisify(execFile)('curl', ['--noproxy', '*', ...args])
      assert.ok(stdout.endsWith(`${expected}\n`), stdout)
    } else if (program === 'npx') {
      const words = [...args.slice(1), '--endpoints', endpoints]
      await untilTrue(line, async () => (await runHere(words)).stdout.includes(expected))
    } else if (program === 'kill') await instances.shift()?.kill()
    else endpoints = /^export SKEIN_ENDPOINTS=(.+)/.exec(command)?.[1] ?? assert.fail(`unknown command: ${line}`)
  }

  const consoleUrl = /<(http:.+)>/.exec(page)?.[1] ?? assert.fail('the page has no link to the console')
  assert.match(await (await fetch(consoleUrl)).text(), /<html/)
  assert.equal(instances.length, 3)
  for (const instance of instances) {
    instance.child.kill('SIGINT')
    assert.equal(await instance.exits(), 'SIGINT', instance.output)
  }
})
