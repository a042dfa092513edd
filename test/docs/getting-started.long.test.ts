/** Follows the quick start and its sequels with other ports. Each command must print what its comment says. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { promisify } from 'node:util'
import { freePortRange, runHere, skein, temporaryDirectory, untilTrue } from '../../src/cli/cli.testkit.ts'
import { repository } from '../architecture/sources.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { Application } from './recipes.testkit.ts'
import { manual } from './pages.testkit.ts'

const blocksIn = (page: string, language: string): string =>
  [...page.matchAll(new RegExp(`^\`{3}${language}\\n([^]*?)^\`{3}$`, 'gm'))].map(([, code]) => code).join('')

const commandsIn = (text: string): readonly string[] => blocksIn(text, 'sh').match(/.+/g) ?? []

function textFrom(page: string, heading: string): string {
  const text = readFileSync(join(manual(), 'docs', page), 'utf8')
  assert.ok(text.includes(heading), heading)
  return text.slice(text.indexOf(heading))
}

const OPEN_CALL = /^const skein = Skein\.open\(\{\n[^]*?^\}\)$/m

async function follow(t: TestContext, sequels: readonly string[]): Promise<void> {
  const directory = temporaryDirectory()
  const instances: Application[] = []
  t.after(async () => {
    await Promise.all(instances.map(async (instance) => instance.kill()))
    await directory.remove()
  })
  const port = await freePortRange(8)
  const withPorts = (text: string): string =>
    text.replace(/\b(771|300)(\d)\b/g, (_, base, n) => String(port + Number(n) + (base === '300' ? 4 : 0)))
  const page = withPorts(textFrom('getting-started.md', '## Embed a server'))
  const program = blocksIn(page, 'js')
  mkdirSync(join(directory.path, 'node_modules'))
  symlinkSync(repository(), join(directory.path, 'node_modules/skein'))
  writeFileSync(join(directory.path, 'app.mjs'), program)

  let endpoints = ''
  async function run(line: string): Promise<void> {
    const [command = '', expected = ''] = line.split(/ +# /)
    const [name, ...args] = command.replaceAll("'", '').split(' ')
    if (name === 'node') {
      const instance = new Application(directory.path, args)
      instances.push(instance)
      await instance.prints(expected)
    } else if (name === 'curl') {
      const { stdout } = await promisify(execFile)('curl', ['--noproxy', '*', ...args])
      assert.ok(stdout.endsWith(`${expected}\n`), stdout)
    } else if (command.startsWith('npx skein keygen')) {
      const { code, stderr } = await skein(args.slice(1), { cwd: directory.path })
      assert.equal(code, 0, stderr)
    } else if (name === 'npx') {
      const words = [...args.slice(1), '--endpoints', endpoints]
      await untilTrue(line, async () => (await runHere(words)).stdout.includes(expected))
    } else if (name === 'kill') await instances.shift()?.kill()
    else if (name === 'rm') await promisify(execFile)('rm', args, { cwd: directory.path })
    else endpoints = /^export SKEIN_ENDPOINTS=(.+)/.exec(command)?.[1] ?? assert.fail(`unknown command: ${line}`)
  }

  for (const line of commandsIn(page)) await run(line)
  for (const section of sequels.flatMap((sequel) => withPorts(sequel).split(/^## /m))) {
    if (section.includes('Stop the application with Ctrl-C')) await interrupt(instances.splice(0))
    const editedCall = OPEN_CALL.exec(section)?.[0]
    if (editedCall !== undefined) {
      const edited = program.replace(OPEN_CALL, () => editedCall)
      assert.notEqual(edited, program)
      writeFileSync(join(directory.path, 'app.mjs'), edited)
    }
    for (const line of commandsIn(section)) await run(line)
  }

  const consoleUrl = /<(http:.+)>/.exec(page)?.[1] ?? assert.fail('the page has no link to the console')
  assert.match(await (await fetch(consoleUrl)).text(), /<html/)
  assert.equal(instances.length, 3)
  await interrupt(instances)
}

async function interrupt(instances: readonly Application[]): Promise<void> {
  for (const instance of instances) {
    instance.child.kill('SIGINT')
    assert.equal(await instance.exits(), 'SIGINT', instance.output)
  }
}

const firstCluster = (): string => textFrom('first-cluster.md', '## Start two more')

test('one embedded server runs a job, grows to three, and survives a kill', { skip: missing('curl') }, async (t) => {
  await follow(t, [firstCluster()])
})

test('with a backup, it first survives the loss of its disk', { skip: missing('curl') }, async (t) => {
  await follow(t, [textFrom('first-deploy.md', '## Back it up'), firstCluster()])
})
