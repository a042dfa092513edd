import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { FAILURES, text, type FailureCode } from '../platform/base/index.ts'
import { COMMANDS as TABLE, withSubcommands } from './commands.ts'
import { runCommandLine } from './dispatch.ts'
import { withFlags } from './flag-wording.ts'
import { EXIT } from './exit.ts'
import { COMMON_OPTIONS, type OptionSpecs } from './options.ts'

const COMMANDS = await Promise.all(TABLE.map(withSubcommands))

type Ran = { code: number; stdout: string; stderr: string }

async function run(...args: string[]): Promise<Ran> {
  const ran = { code: -1, stdout: '', stderr: '' }
  ran.code = await runCommandLine(args, (json) => ({
    json,
    colour: false,
    terminal: false,
    columns: undefined,
    raw: (bytes) => void (ran.stdout += text(bytes)),
    print: (line) => void (ran.stdout += `${line}\n`),
    object: (value) => void (ran.stdout += `${JSON.stringify(value)}\n`),
    progress: (line) => void (ran.stderr += `${line}\n`),
  }))
  return ran
}

const optionsIn = (help: string): ReadonlySet<string> =>
  new Set(help.slice(help.indexOf('\nOptions\n')).match(/(?<=^ {2}--)[a-z-]+/gm))

const visibleOf = (options: OptionSpecs): ReadonlySet<string> =>
  new Set(Object.keys({ ...options, ...COMMON_OPTIONS }).filter((name) => options[name]?.hidden !== true))

test('help lists every command, and each has help of its own', async () => {
  const all = await run('help')
  const lines = all.stdout.trimEnd().split('\n')
  assert.ok(lines.length < 24 && lines.every(({ length }) => length <= 78), all.stdout)
  const summaries = await run('help', '--all')
  assert.equal(all.code, EXIT.ok)
  for (const command of COMMANDS) {
    assert.match(all.stdout, new RegExp(` ${command.name}(?:,|$)`, 'm'))
    assert.match(summaries.stdout, new RegExp(`^  ${command.name} .*${command.summary.slice(0, 10)}`, 'm'))
    const help = await run('help', command.name)
    assert.equal(help.code, EXIT.ok)
    assert.match(help.stdout, new RegExp(`^skein ${command.name}: `))
    if (command.subcommands === undefined)
      assert.deepEqual(optionsIn(help.stdout), visibleOf(command.options), command.name)
    assert.deepEqual(await run(command.name, '--help'), help)
  }
  assert.equal((await run('--help')).stdout, all.stdout)
  assert.equal((await run('help', 'help')).stdout, all.stdout)
})

test('a noun’s help lists its verbs, and each verb’s help its options', async () => {
  for (const { name: noun, options: shared, subcommands = [] } of COMMANDS) {
    const verbs = await run('help', noun)
    for (const { name, summary, options } of subcommands) {
      assert.match(verbs.stdout, new RegExp(`^  ${name} .*${summary.slice(0, 10)}`, 'm'))
      const help = await run(noun, name, '--help')
      assert.match(help.stdout, new RegExp(`^skein ${noun} ${name}: [^]*\n  skein ${noun} ${name}`))
      assert.deepEqual(optionsIn(help.stdout), visibleOf({ ...shared, ...options }), `${noun} ${name}`)
      assert.deepEqual(await run('help', noun, name), help)
    }
  }
})

test('an operating system error is not reported as a bug', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-refused-'))
  t.after(() => rmSync(directory, { recursive: true }))
  mkdirSync(join(directory, 'server.log'))
  const { code, stderr } = await run('doctor', directory)
  assert.equal(code, EXIT.refused)
  assert.match(stderr, /^skein: EISDIR.*\n {2}The error is local, not from a server/)
  const { error } = JSON.parse((await run('doctor', directory, '--json')).stderr) as { error: { code: string } }
  assert.equal(error.code, 'invalid-request')
})

test('help fits a terminal of 100 columns', async () => {
  const names = COMMANDS.map(({ name }) => name)
  for (const { name, subcommands = [] } of COMMANDS)
    names.push(...subcommands.map((subcommand) => `${name} ${subcommand.name}`))
  for (const name of ['', ...names]) {
    const { stdout } = await run('help', ...(name === '' ? [] : name.split(' ')))
    // In a checkout the command is called ./skein, which takes two columns more.
    for (const line of stdout.split('\n')) assert.ok(line.length <= 98, `${name}: ${line}`)
  }
})

test('help shows each form of a command on its own line', async () => {
  const { stdout } = await run('help', 'value', 'add')
  assert.match(stdout, /\n {2}skein value add counter NAME N\n {2}skein value add set NAME ELEMENT\n/)
})

test('a missing backup file is reported by name', async () => {
  for (const words of [
    ['backup', 'verify', 'no-such-file'],
    ['restore', 'no-such-file', '--up-data', 'x'],
    ['restore', 'no-such-file', '--data', 'x', '--name', 'S1', '--cluster', 'S1=127.0.0.1:1'],
  ])
    assert.match(
      (await run(...words)).stderr,
      /^skein: there is no file no-such-file\n {2}Name a file that skein backup/,
    )
})

test('an unknown command is rejected, with a suggestion if one is close', async () => {
  const near = await run('staus')
  assert.equal(near.code, EXIT.usage)
  assert.equal(near.stderr, 'skein: there is no command "staus"; did you mean status?\n  See: skein help\n')
  assert.match((await run('frobnicate')).stderr, /there is no command "frobnicate"\n/)
  assert.match((await run('--endpoints', 'x')).stderr, /the command comes first/)
  assert.match((await run('lab', 'replya')).stderr, /there is no command "lab replya"; did you mean lab replay\?/)
  assert.match((await run('lab')).stderr, /skein lab needs a subcommand: run, replay/)
  assert.match(
    (await run('lab', 'replay', 'x', '--seeds', '3')).stderr,
    /--seeds can only be used with skein lab run.*\n {2}See: skein help lab replay\n/,
  )
  assert.equal((await run()).code, EXIT.usage)
  assert.match((await run('get', 'a', '--prefx')).stderr, /did you mean --prefix\?\n {2}See: skein help get/)
})

test('--json prints errors as objects', async () => {
  const { code, stdout, stderr } = await run('get', '--json')
  assert.equal(code, EXIT.usage)
  assert.equal(stdout, '')
  const { error } = JSON.parse(stderr) as { error: Record<string, unknown> }
  assert.deepEqual([error['code'], error['exitCode'], error['retryable']], ['usage', EXIT.usage, false])
})

test('explain covers every error code, and suggests one for an unknown code', async () => {
  for (const code of Object.keys(FAILURES) as FailureCode[]) {
    const { stdout } = await run('explain', code)
    assert.ok(stdout.includes(FAILURES[code].meaning) && stdout.includes(withFlags(FAILURES[code].hint)), code)
  }
  assert.match(
    (await run('explain', 'no-leader')).stdout,
    /The same request may succeed later[\s\S]*Exit code of skein: 4/,
  )
  assert.match((await run('explain', 'no-lader')).stderr, /there is no error "no-lader"; did you mean no-leader\?/)
  assert.match((await run('explain', 'nolead')).stderr, /did you mean no-leader\?/)
  assert.match((await run('explain', 'bad')).stderr, /there is no error "bad"; skein explain lists all/)
  assert.equal((await run('explain')).stdout.trimEnd().split('\n').length, Object.keys(FAILURES).length)
})

test('exit codes are as documented, forever', () => {
  assert.deepEqual(EXIT, {
    ok: 0,
    refused: 1,
    notFound: 2,
    usage: 3,
    unreachable: 4,
    unknown: 5,
    removed: 6,
    withoutFiles: 7,
    withoutSome: 8,
    internal: 70,
  })
})

test('usage errors are reported before anything runs', async () => {
  const cases: [args: string[], message: RegExp][] = [
    [['put'], /^usage: \S*skein put KEY VALUE/],
    [['put', 'a', 'b', 'c'], /skein put KEY VALUE/],
    [['get'], /^usage: \S*skein get KEY \[END\]/],
    [['get', ''], /KEY must not be empty/],
    [['put', '', 'v'], /KEY must not be empty/],
    [['get', 'a', '--keys-only', '--value-only'], /cannot be used together/],
    [['get', 'abc', '--hex'], /--hex needs an even number of hex digits, not "abc"/],
    [['put', 'a\uFFFD', 'v'], /not valid UTF-8: give a key as hex digits with --hex, and a value on standard input/],
    [['get', 'a', 'b', '--prefix'], /cannot be used together/],
    [['get', 'a', '--order', 'up'], /--order must be one of ascend, descend, not "up"/],
    [['get', 'a', '--endpoints', 'x'], /"x" is not an endpoint; write HOST:PORT/],
    [['get', 'a', '--endpoints', 'h:70000'], /"h:70000" is not an endpoint/],
    [['get', 'a', '--endpoints', ','], /--endpoints names no server/],
    [['get', 'a', '--endpoints', 'https://h:1'], /write h:1 instead of https:\/\/h:1, and give --tls-ca/],
    [['get', 'a', '--data', 'does/not/exist'], /does\/not\/exist holds no cluster/],
    [['get', 'a', '--endpoints', 'h:1', '--tls-cert', 'x'], /cannot be read|no such file/],
    [['txn', 'x'], /reads the transaction from standard input/],
    [['up', 'now'], /skein up takes options only, not "now"/],
    [['up', '--servers', '0'], /--servers must be a whole number from 1 to 1000/],
    [['up', '--servers', '5', '--port', '65533'], /--port 65533 is too high: 5 servers/],
    [['up', '--port', '65534'], /--port 65534 is too high: 5 servers need ports up to 65538/],
    [['up', '--data', ''], /--data must name a directory/],
    [['status', '--data='], /--data must name a directory/],
    [['up', '--log-level', 'loud'], /--log-level must be one of debug, info, warn, error/],
    [['kill'], /for instance: skein kill S3/],
    [['demo', 'x'], /^usage: \S*skein demo \[grow \| cap \| wide \| train \| mars \| scale\]/],
    [['keygen'], /skein keygen FILE/],
  ]
  for (const [args, message] of cases) {
    const { code, stderr } = await run(...args)
    assert.match(stderr, message, args.join(' '))
    assert.ok(code === EXIT.usage || code === EXIT.refused, args.join(' '))
  }
})
