/**
 * Checks every command that Skein suggests in its output against the command table and option parser. Those built from
 * user input are also run through a shell.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseSync } from 'oxc-parser'
import { runHere } from '../../src/cli/cli.testkit.ts'
import { CLIENT_OPTIONS } from '../../src/cli/client-session.ts'
import { clusterOptions } from '../../src/cli/follow-up.ts'
import type { Subcommand } from '../../src/cli/command.ts'
import { COMMANDS as TABLE, withSubcommands } from '../../src/cli/commands.ts'
import { commandsFor } from '../../src/cli/doctor/doctor-commands.ts'
import { parseOptions } from '../../src/cli/options.ts'
import { translate } from '../../src/cli/server/etcd-flags.ts'
import { readPages } from '../docs/pages.testkit.ts'
import { startCluster } from '../support/cluster.testkit.ts'
import { repository } from './sources.ts'

const ROOT = repository()
const COMMANDS = await Promise.all(TABLE.map(withSubcommands))

/** A placeholder for a value inserted at run time. */
const ANY = '$ANY'
/** Functions whose first argument, a text or a list of words, follows `skein`. */
const BUILDERS = new Set(['commandLine', 'line', 'command'])
/** Words after `skein` that are not commands: hash inputs and other programs' arguments. */
const NOT_COMMANDS = /^(?:cluster|in|s3)$/
/** After the name of a command with subcommands, these words continue the sentence. */
const PROSE = new Set('and or needs has takes in with was saves'.split(' '))

type Node = { readonly type: string; readonly [field: string]: unknown }

const nameOf = (node: Node): unknown => node['name'] ?? (node['property'] as Node | undefined)?.['name']

/** Returns the text of an expression, with backticks around a command that a function builds. */
function textOf(node: Node): string {
  if (node.type === 'Literal') return typeof node['value'] === 'string' ? node['value'] : ANY
  if (node.type === 'JSXText') return node['value'] as string
  if (node.type === 'ArrayExpression') return (node['elements'] as Node[]).map(textOf).join(' ')
  if (node.type === 'TemplateLiteral') {
    const inserted = (node['expressions'] as Node[]).map(textOf)
    const quasis = node['quasis'] as { value: { cooked: string | null } }[]
    return quasis.map(({ value }, i) => `${value.cooked ?? ''}${inserted[i] ?? ''}`).join('')
  }
  if (node.type === 'MemberExpression' && nameOf(node['object'] as Node) === 'commands') return 'skein'
  if (node.type !== 'CallExpression') return ANY
  const [callee, [first, second]] = [nameOf(node['callee'] as Node), node['arguments'] as Node[]]
  if (callee === 'commandName') return 'skein'
  const words = callee === 'followUp' ? second : BUILDERS.has(callee as string) ? first : undefined
  return words === undefined ? ANY : `\`skein ${textOf(words)}\``
}

function textsIn(path: string): readonly string[] {
  const source = readFileSync(join(ROOT, path), 'utf8')
  if (!/\.tsx?$/.test(path)) return source.replaceAll(/\{\{.*?\}\}/g, () => ANY).split('\n')
  if (!/skein |commandName|commandLine|followUp|commands\./.test(source)) return []
  const texts: string[] = []
  const visit = (value: unknown): void => {
    if (typeof value !== 'object' || value === null) return
    if ('type' in value && value.type !== 'ArrayExpression') texts.push(textOf(value as Node))
    for (const inner of Object.values(value)) visit(inner)
  }
  visit(parseSync(path, source).program.body)
  return texts
}

/** The subcommands of a command, if each of its forms begins with one. */
function formsOf({ usage }: Subcommand): readonly string[] | undefined {
  const firsts = usage
    .replaceAll(/\[(?:[^[\]]|\[[^\]]*\])*\]/g, '')
    .split(' | ')
    .map((form) => form.split(' ', 1)[0] ?? '')
  return firsts.every((word) => /^[a-z][a-z-]*$/.test(word)) ? firsts : undefined
}

/** Throws unless the words are a valid command line. Unless `isWhole`, prose may follow them. */
function check([name = '', ...rest]: readonly string[], isWhole: boolean): void {
  if (name.includes(ANY) || NOT_COMMANDS.test(name)) return
  if (name === 'help') return /^[a-z]/.test(rest[0] ?? '') ? check(rest.slice(0, 1), false) : undefined
  const top = COMMANDS.find((one) => one.name === name) ?? assert.fail(`there is no command ${name}`)
  const verbOf = (word: string | undefined) => top.subcommands?.find((one) => one.name === word)
  const command = verbOf(rest[0]) ?? (rest.length > 0 ? verbOf(top.placeholder) : undefined) ?? top
  const forms = top.placeholder === undefined ? (top.subcommands?.map((one) => one.name) ?? formsOf(top)) : undefined
  const [form = ''] = rest
  if (top.subcommands !== undefined && form.includes(ANY)) return
  if (top.subcommands !== undefined && command === top && isWhole && form !== '')
    assert.fail(`skein ${name} needs a verb`)
  if (forms !== undefined && /^[a-z]/.test(form) && !forms.includes(form))
    assert.ok(!isWhole && PROSE.has(form), `skein ${name} has no form ${form}`)
  const usageWords = new Set(command.usage.match(/[a-z][a-z-]*/g))
  const isProse = (word: string, i: number): boolean =>
    /^[a-z]+$/.test(word) && word !== command.name && !usageWords.has(word) && rest[i - 1]?.startsWith('--') !== true
  const end = isWhole ? -1 : rest.findIndex(isProse)
  const words = (end === -1 ? rest : rest.slice(0, end)).filter((word) => !word.startsWith(`--${ANY}`))
  if (command.isForeign === true) translate(words, {})
  // A sentence may name an option without its value.
  else parseOptions(name, [...words, ANY], command.options)
}

/** Returns what is wrong with each command in a text. */
function problemsIn(text: string): readonly string[] {
  const mentions = text.matchAll(/(`?)(?<![\w./:=-])(?<!-c )skein (?=([a-z$].*?)(?:`|[.,;:)]+(?:\s|$)| \(|<\/|$))/gm)
  return [...mentions].flatMap(([, tick, line = '']) => {
    try {
      check(line.replaceAll(/[[\]]/g, '').split(/\s+/), tick === '`')
      return []
    } catch (error) {
      return [`skein ${line}: ${(error as Error).message}`]
    }
  })
}

const filesIn = (folder: string): readonly string[] =>
  readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.(?:tsx?|html|yml|service|txt)$/.test(name) && !/\.test\.|\.testkit\./.test(name))
    .map((name) => `${folder}/${name}`)

test('every command in a hint, an error, a finding or an alert exists, with its options', () => {
  // The texts in links/ are labels for key derivation.
  const files = ['src', 'web/console', 'deploy']
    .flatMap(filesIn)
    .filter((path) => !path.startsWith('src/replication/transport/'))
  const texts = files.flatMap((path) => textsIn(path).map((text) => ({ path, text })))
  const advice = texts.filter(({ text }) => text.includes('skein '))
  assert.ok(advice.length > 300, `only ${advice.length} texts were found`)
  const problems = advice.flatMap(({ path, text }) => problemsIn(text).map((problem) => `${path}: ${problem}`))
  assert.deepEqual([...new Set(problems)], [])
})

test('every command in a shell block of the manual is a command line', () => {
  const commands = readPages()
    .filter(({ path }) => path !== 'docs/reference/cli.md') // generated from the command table
    .flatMap(({ path, text }) =>
      [...text.matchAll(/^```sh\n([^]*?)^```$/gm)]
        .flatMap(([, block = '']) => block.replaceAll('\\\n', '').split(/\n|&&?|;/))
        .flatMap((line) => /^\s*(?:npx |\.\/)?skein ([^#]*)/.exec(line)?.[1] ?? [])
        .map((line) => ({ path, line: line.trim() })),
    )
  assert.ok(commands.length > 100, `only ${commands.length} commands were found`)
  const problems = commands.flatMap(({ path, line }) => {
    try {
      check(line.split(/\s+/), true)
      return []
    } catch (error) {
      return [`${path}: skein ${line}: ${(error as Error).message}`]
    }
  })
  assert.deepEqual(problems, [])
})

test('an invalid suggested command is detected', () => {
  for (const text of ['See: skein stats', 'Run `skein space ls`.', 'then skein member remove S1 --lost-disk, and wait'])
    assert.equal(problemsIn(text).length, 1, text)
})

test('every example in the help is a valid command line', () => {
  for (const { name, modes = [], examples, subcommands = [] } of COMMANDS) {
    const ofVerbs = subcommands.flatMap((one) => one.examples.map((line) => `${name} ${line}`))
    for (const example of [...modes.map(([, line]) => line), ...examples, ...ofVerbs])
      check(example.replaceAll('\\\n', '').split(/\s+/), true)
  }
})

/** Splits a command line as a shell does, and drops the name of the command. */
const wordsOf = (line: string): string[] =>
  execFileSync('sh', ['-c', `printf '%s\\0' ${line}`], { encoding: 'utf8' })
    .split('\0')
    .slice(1, -1)

async function succeed(words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runHere(words)
  assert.equal(code, 0, `${words.join(' ')}: ${stderr}`)
  return stdout
}

test('a suggested next step reaches the same cluster and space, whatever the names are', async (t) => {
  const cluster = await startCluster(1)
  t.after(() => cluster.close())
  const at = ['--endpoints', cluster.endpoints.join(','), '--timeout', '120s']
  /** Runs a command and then the one it suggests, with `fill` replacing the placeholder. */
  const follow = async (words: readonly string[], fill = ''): Promise<void> => {
    const printed = await succeed([...words, ...at])
    const [, line = assert.fail(printed)] = /(skein .*?)(?: ;|$)/m.exec(printed) ?? []
    // Without this the command would not go to the cluster of this test.
    assert.ok(line.includes(`--endpoints ${at[1]}`), line)
    await succeed([...wordsOf(line).map((word) => (/^[A-Z]{3,}$/.test(word) ? fill : word)), ...at.slice(2)])
  }
  await follow(['member', 'drain', 'S1'])
  assert.equal(await succeed(['member', 'list', '--drained', ...at]), 'No server is drained.\n')
  await follow(['space', 'create', 'carts', '--available'])
  await follow(['space', 'create', 'orders'])
  const inOrders = ['--space', 'orders']
  assert.equal(await succeed(['get', 'greeting', '--value-only', ...inOrders, ...at]), 'hello')
  const [role, user] = ['a $role', "ann o'neil"]
  await follow(['role', 'add', role, ...inOrders], 'greeting')
  await follow(['user', 'add', user, '--no-password', ...inOrders], role)
  assert.match(await succeed(['role', 'show', role, ...inOrders, ...at]), /greeting/)
  assert.equal(await succeed(['user', 'show', user, ...inOrders, ...at]), `${role}\n`)
})

test('the advice of doctor names the servers that it was given', () => {
  const endpoints = { addresses: ['[::1]:1', '[::1]:2'], from: 'option', directory: undefined } as const
  const commands = commandsFor(
    endpoints,
    false,
    clusterOptions(parseOptions('doctor', ['--endpoints', endpoints.addresses.join()], CLIENT_OPTIONS)),
  )
  assert.deepEqual(wordsOf(commands.line('member remove S3')).slice(3), ['--endpoints', '[::1]:1,[::1]:2'])
})
