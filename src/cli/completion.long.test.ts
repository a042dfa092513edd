/** Runs the scripts of `skein completion` in each shell that is installed. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { missing } from '../../test/compatibility/etcd/etcd.testkit.ts'
import { skein } from './cli.testkit.ts'
import { COMMANDS as TABLE, withSubcommands } from './commands.ts'
import { scriptFor, SHELLS } from './completion.ts'

const COMMANDS = await Promise.all(TABLE.map(withSubcommands))

const script = (shell: (typeof SHELLS)[number]): string => scriptFor(shell, COMMANDS)

function run(shell: string, args: readonly string[], cwd?: string): string[] {
  const { stdout, stderr, status } = spawnSync(shell, args, { encoding: 'utf8', cwd })
  assert.deepEqual([status, stderr], [0, ''])
  return stdout.split('\n').filter((line) => line !== '')
}

/** Returns what bash offers if the cursor is at the end of the last word. */
function bashOffers(words: readonly string[], cwd?: string): string[] {
  const quoted = words.map((word) => `'${word}'`).join(' ')
  return run(
    'bash',
    [
      '--norc',
      '-c',
      `${script('bash')}\nCOMP_WORDS=(${quoted}) COMP_CWORD=${words.length - 1}; _skein; printf '%s\\n' "\${COMPREPLY[@]}"`,
    ],
    cwd,
  )
}

test('bash completes commands, their options and values', { skip: missing('bash') }, () => {
  assert.deepEqual(
    bashOffers(['skein', '']),
    COMMANDS.map(({ name }) => name),
  )
  assert.deepEqual(bashOffers(['skein', 'st']), ['status'])
  for (const command of COMMANDS) {
    const wanted = [command, ...(command.subcommands ?? [])].flatMap(({ options }) =>
      Object.entries(options).flatMap(([name, { hidden }]) => (hidden === true ? [] : [`--${name}`])),
    )
    assert.deepEqual(
      bashOffers(['skein', command.name, '--']).sort(),
      [...new Set(wanted), '--json', '--help'].sort(),
      command.name,
    )
  }
  assert.deepEqual(bashOffers(['skein', 'explain', 'no-l']), ['no-leader'])
  assert.deepEqual(bashOffers(['skein', 'completion', '']), [...SHELLS])
  assert.deepEqual(bashOffers(['skein', 'kill', '']), ['leader'])
  assert.deepEqual(bashOffers(['skein', 'lab', 're']), ['replay'])
  assert.deepEqual(bashOffers(['skein', 'get', 'key']), [])
  // `--servers` needs a number, so there is nothing to offer.
  assert.deepEqual(bashOffers(['skein', 'up', '--servers', '--']), [])
  const directory = mkdtempSync(join(tmpdir(), 'skein-completion-'))
  writeFileSync(join(directory, 'a key'), '')
  assert.deepEqual(bashOffers(['skein', 'server', '--cluster-key-file', 'a'], directory), ['a key'])
  assert.deepEqual(bashOffers(['skein', 'server', '--data', 'a'], directory), [])
  rmSync(directory, { recursive: true })
})

test('zsh parses and loads the script', { skip: missing('zsh') }, () => {
  assert.deepEqual(run('zsh', ['-f', '-n', '-c', script('zsh')]), [])
  // A shell loads the script after compinit, which defines compdef.
  assert.deepEqual(run('zsh', ['-f', '-c', `compdef() { print "$@" }\n${script('zsh')}\nprint $+functions[_skein]`]), [
    '_skein skein',
    '1',
  ])
})

test('fish offers commands and options', { skip: missing('fish') }, (t) => {
  // The script is longer than Linux allows an argument to be.
  const directory = mkdtempSync(join(tmpdir(), 'skein-completion-'))
  t.after(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'skein.fish'), script('fish'))
  const offers = (line: string): string[] =>
    run('fish', ['--no-config', '-c', `source skein.fish\ncomplete -C ${JSON.stringify(line)}`], directory).map(
      (offer) => offer.split('\t')[0] as string,
    )
  assert.deepEqual(offers('skein st'), ['status'])
  assert.deepEqual(offers('skein up --ser'), ['--servers'])
  assert.deepEqual(offers('skein explain no-l'), ['no-leader'])
})

test('skein completion prints the script and validates the shell name', async () => {
  const { code, stdout } = await skein(['completion', 'bash'])
  assert.equal(code, 0)
  assert.match(stdout, /^# Completes skein in bash/)
  assert.equal((await skein(['completion', 'tcsh'])).code, 3)
  assert.equal((await skein(['completion'])).code, 3)
})
