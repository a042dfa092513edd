import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { runCommandLine } from '../dispatch.ts'
import { guarded, paint, toJson } from '../output.ts'

const directory = mkdtempSync(join(tmpdir(), 'skein-lab-'))
after(() => rmSync(directory, { recursive: true }))

async function run(...args: readonly string[]): Promise<{ code: number; out: string; told: string }> {
  const out: string[] = []
  const told: string[] = []
  const code = await runCommandLine(args, (json) => ({
    json,
    colour: false,
    terminal: false,
    columns: undefined,
    print: (line) => void out.push(line),
    raw: () => assert.fail('no bytes are expected'),
    object: (value) => void out.push(toJson(value)),
    progress: (line) => void told.push(line),
  }))
  return { code, out: out.join('\n'), told: told.join('\n') }
}

function file(name: string, content: string | Uint8Array): string {
  const path = join(directory, name)
  writeFileSync(path, content)
  return path
}

const OK = `INFO  jepsen.util - 0\t:invoke\t:write\t1
INFO  jepsen.util - 0\t:ok\t:write\t1
INFO  jepsen.util - 1\t:invoke\t:read\tnil
INFO  jepsen.util - 1\t:ok\t:read\t1
`
const good = file('good.log', OK)
const bad = file('bad.log', OK.replace(':ok\t:read\t1', ':ok\t:read\tnil'))

test('the exit code is the verdict, and the explanation cites line numbers', async () => {
  const yes = await run('lab', 'check', good)
  assert.deepEqual([yes.code, yes.told], [0, ''])
  assert.match(yes.out, /^linearizable {2}.*good\.log: 2 operations, \d+ ms$/)
  const no = await run('lab', 'check', bad, '--format', 'jepsen-log', '--model', 'cas-register')
  assert.equal(no.code, 1)
  assert.match(
    no.out,
    /^not linearizable[^]*no order explains[^]*lines 1 to 2, process 0: write 1[^]*lines 3 to 4, process 1: read -> ok, value nil/,
  )
  const atOnce = Array.from({ length: 20 }, (_, i) => `{:process ${i} :type :invoke :f :write :value ${i % 9}}`)
  const ends = atOnce.map((line) => line.replace(':invoke', ':ok'))
  const reads = [1, 2].map(
    (value) => `{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value ${value}}`,
  )
  const hard = file('hard.edn', [...atOnce, ...ends, ...reads].join('\n'))
  const unknown = await run('lab', 'check', hard, '--max-steps', '100', '--json')
  assert.equal(unknown.code, 2)
  const said = JSON.parse(unknown.out) as Record<string, unknown>
  assert.deepEqual([said['verdict'], said['operations'], said['format']], ['unknown', 22, 'edn'])
})

test('for transactions, the weakest violated isolation level is named', async () => {
  const lines = ['[["w","x",1]]', '[["w","x",2]]', '[["r","x",1]]'].flatMap((value, process) => [
    `{"process":${process},"type":"invoke","f":"txn","value":${value}}`,
    `{"process":${process},"type":"ok","f":"txn","value":${value}}`,
  ])
  const stale = file('stale.jsonl', lines.join('\n'))
  assert.match((await run('lab', 'check', stale, '--model', 'rw-register')).out, /^no anomaly {2}/)
  const found = await run('lab', 'check', stale, '--model', 'rw-register', '--linearizable-keys')
  assert.equal(found.code, 1)
  assert.match(found.out, /^not read-uncommitted {2}[^]*cyclic-versions \(rules out read-uncommitted\): [^]*x/)
})

test('text output shows a few anomalies, and --json all', async () => {
  const lines = Array.from({ length: 40 }, (_, process) =>
    ['invoke', 'ok'].map((type) => JSON.stringify({ process, type, f: 'txn', value: [['r', process, 1]] })),
  )
  const garbage = file('garbage.jsonl', lines.flat().join('\n'))
  const { out } = await run('lab', 'check', garbage, '--model', 'rw-register')
  assert.match(out, /garbage-read[^]*\n {2}and 15 more; --json prints all$/)
  const told = await run('lab', 'check', garbage, '--model', 'rw-register', '--json')
  assert.equal((JSON.parse(told.out) as { anomalies: unknown[] }).anomalies.length, 40)
})

test('a register’s initial value comes from --initial and is not guessed', async () => {
  const zero = file('zero.edn', '[{:process 0 :type :invoke :f :read}\n {:process 0 :type :ok :f :read :value 5}]')
  assert.equal((await run('lab', 'check', zero)).code, 1)
  assert.equal((await run('lab', 'check', zero, '--initial', '5')).code, 0)
})

test('an invalid file or option exits with 3 and a hint', async () => {
  const table = await run('lab', 'mutants', '--table', join(directory, 'none'))
  assert.match(`${table.code} ${table.told}`, /^3 .*there is no file/)
  const cut = file('cut.edn', '[{:process 0 :type :invoke')
  const cases: readonly [readonly string[], RegExp][] = [
    [[join(directory, 'none')], /there is no file/],
    [[directory], /cannot be read: it is a directory\n.*Name the file in it/],
    [
      [cut],
      /cut\.edn: line 1, column 2: what \{ opens here is never closed: is the file truncated\?\n.*give --format and --model/,
    ],
    [[file('empty', '')], /contains no operation/],
    [
      [file('binary', Uint8Array.of(0x1f, 0x8b, 8, 0))],
      /binary is compressed with gzip, and damaged or truncated: .*\n.*gzip -dc/,
    ],
    [[file('latin', Uint8Array.of(0x7b, 0xe9, 0x7d))], /latin is not text: bytes 0 to 3 are not valid UTF-8\n.*iconv/],
    [[file('half', Uint8Array.of(0x7b, 0xc3))], /half ends in the middle of a character of UTF-8/],
    [[file('history.zip', 'PK\u0003\u0004')], /history\.zip is a zip archive\n.*Extract it/],
    [[file('history.tgz', gzipSync(`${'\0'.repeat(257)}ustar`))], /history\.tgz is a tar archive\n.*tar -xf/],
    [[file('test.jepsen', 'JEPSEN\0\0')], /test\.jepsen is Jepsen’s own storage.*\n.*history\.edn/],
    [[file('cut.jsonl', '{"process":0,"type":"invoke","f":"read"}\n{"proc')], /cut\.jsonl: line 2: not JSON/],
    [
      [
        file(
          'deep.jsonl',
          `{"process":0,"type":"invoke","f":"write","value":${'['.repeat(20_000)}${']'.repeat(20_000)}}`,
        ),
      ],
      /deep\.jsonl: line 1: nested deeper than 200 levels\n/,
    ],
    [[file('cut.log', `${OK}INFO  jepsen.util - 1\t:inv`)], /cut\.log: line 5: not of the form/],
    [[file('cut-early.log', `${OK}INFO  jep`)], /cut-early\.log: line 5: an incomplete line/],
    [[good, '--model', 'kv'], /line 1: :write is not one of :get, :put, :append/],
    [[good, '--format', 'xml'], /--format must be one of edn, jepsen-log, skein/],
    [[good, bad], /usage: /],
  ]
  for (const [args, expected] of cases) {
    const { code, out, told } = await run('lab', 'check', ...args)
    assert.deepEqual([code, out], [3, ''], args.join(' '))
    assert.match(told, expected)
  }
  assert.equal((await run('lab', 'chek', good)).code, 3)
})

test('reads gzipped histories and Windows text, but not UTF-16', async () => {
  const utf16 = Buffer.from(`\uFEFF${OK}`, 'utf16le')
  const files: readonly (readonly [string, Uint8Array])[] = [
    ['packed.log.gz', gzipSync(OK)],
    ['packed-twice.gz', gzipSync(gzipSync(OK))],
    ['utf-8-mark.log', Buffer.from(`\uFEFF${OK}`)],
    ['windows.log', Buffer.from(OK.replaceAll('\n', '\r\n'))],
  ]
  for (const [name, content] of files) {
    assert.match((await run('lab', 'check', file(name, content))).out, /^linearizable {2}/, name)
    const { out } = await run('lab', 'convert', file(name, content), '--to', 'jepsen-log')
    assert.equal(`${out}\n`, OK, name)
  }
  assert.match((await run('lab', 'check', file('utf-16.log', utf16))).told, /utf-16.log is UTF-16/)
})

/** This text moves the cursor, names the window, and sets a colour by the short form of a control sequence. */
const STEERING = '\u001B[2J\u001B]0;owned\u0007\u009B31m\u007F\nlinearizable'

test('control characters from a file are escaped', async () => {
  const event = (type: string, f: string): string => JSON.stringify({ process: STEERING, type, f, value: 2 })
  const wrong = file('steering.jsonl', [event('invoke', 'read'), event('ok', 'read')].join('\n'))
  const results = file('steering-results.jsonl', '')
  writeFileSync(results, `{"skein-run":1,"build":"a","scenario":${JSON.stringify(STEERING)},"seed":1,"problems":["x"]}`)
  const shown = String.raw`\u001b[2J\u001b]0;owned\u0007\u009b31m\u007f`
  const cases: readonly (readonly string[])[] = [
    ['check', wrong],
    ['check', wrong, '--json'],
    ['check', file('steering-f.jsonl', event('invoke', STEERING)), '--model', 'register'],
    ['merge', results],
  ]
  for (const args of cases) {
    const { out, told } = await run('lab', ...args)
    assert.ok(`${out}${told}`.includes(shown), `${args.join(' ')}: ${out}${told}`)
    assert.doesNotMatch(`${out}${told}`, /(?!\n)\p{Cc}/u, args.join(' '))
  }
  assert.doesNotMatch((await run('lab', 'check', wrong)).out, /^linearizable/m)
})

test('the CLI’s own colours reach a terminal, but a file’s do not', () => {
  const printed: string[] = []
  const keep = (line: string): void => void printed.push(line)
  const terminal = { json: false, colour: true, terminal: true, columns: 80, print: keep, progress: keep }
  const output = guarded({ ...terminal, raw: () => {}, object: () => {} })
  output.print(`${paint(output, 'red', 'no \u001B[32myes\u001B[0m')} \u001B[32myes`)
  output.progress('a\tb\n\u001B[A')
  assert.deepEqual(printed, [
    `\u001B[31mno ${String.raw`\u001b[32myes\u001b[0m`}\u001B[0m ${String.raw`\u001b[32myes`}`,
    `a\tb\n${String.raw`\u001b[A`}`,
  ])
})

test('a third-party lock history is checked by its fencing tokens', async () => {
  const steps = [
    ['a', 'acquire', 33],
    ['b', 'acquire', 34],
    ['b', 'write', 34],
    ['a', 'write', 33],
  ].flatMap(([process, f, value]) => ['invoke', 'ok'].map((type) => JSON.stringify({ process, type, f, value })))
  const lock = file('lock.jsonl', steps.join('\n'))
  const { code, out } = await run('lab', 'check', lock)
  assert.equal(code, 1)
  assert.match(out, /^wrong {2}[^]*lock-order: what the lock guards took token 33 after 34 \(lines 5, 6, 7, 8\)$/)
})

test('convert writes the whole history or nothing', async () => {
  const { code, out } = await run('lab', 'convert', good, '--to', 'skein')
  assert.deepEqual([code, out.split('\n')[0]], [0, '{"process":0,"type":"invoke","f":"write","value":1}'])
  const edn = join(directory, 'good-as.edn')
  assert.deepEqual(await run('lab', 'convert', good, '--to', 'edn', '--out', edn), { code: 0, out: edn, told: '' })
  assert.match((await run('lab', 'check', edn)).out, /^linearizable/)
  const refused = await run('lab', 'convert', bad, '--to', 'edn')
  assert.deepEqual([refused.code, refused.out], [3, ''])
  assert.match(refused.told, /bad\.log: line 4: a read found nothing[^]*--absent VALUE/)
  assert.equal((await run('lab', 'convert', bad, '--to', 'edn', '--out', edn)).code, 3)
  assert.match((await run('lab', 'check', edn)).out, /^linearizable/, 'what stood there stays')
  const named = await run('lab', 'convert', bad, '--to', 'edn', '--absent', ':none', '--out', edn)
  assert.equal(named.code, 0)
  assert.match((await run('lab', 'check', edn)).out, /^not linearizable/)
  for (const args of [[good], [good, '--to', 'xml'], [bad, good, '--to', 'edn']])
    assert.equal((await run('lab', 'convert', ...args)).code, 3, args.join(' '))
})

test('an unknown outage name is rejected with the list of known ones', async () => {
  for (const names of [[], ['aol-1996'], ['github-2018', 'cloudflare-2020']]) {
    const refused = await run('lab', 'outage', ...names)
    assert.deepEqual([refused.code, refused.out], [3, ''])
    assert.match(refused.told, /name one outage: cloudflare-2020, github-2018/)
  }
})
