/**
 * Enforces the rules of the design, with one test for each. Another test gives each rule small snippets: the bad ones
 * must break it, and the good ones must not. So no rule can stop working unnoticed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LAYERS, mayImport, MODULES } from './layers.ts'
import { RULES } from './rules.ts'
import { blank, importsOf, readSources, repository, source, type Source } from './sources.ts'

const sources = readSources(repository())

for (const rule of RULES) {
  test(rule.name, () => {
    const violations = rule.check(sources).map(({ path, line, what }) => `${path}:${line}: ${what}`)
    assert.equal(violations.length, 0, `\n${violations.join('\n')}\nThe rule: ${rule.name}.\nThe fix: ${rule.fix}.\n`)
  })
}

test('src/ has thirteen layers, and no module may import a later one', () => {
  const folders = sources.flatMap(({ path }) => /^src\/([^/]+)\//.exec(path)?.[1] ?? [])
  assert.deepEqual(new Set(folders), new Set(LAYERS.filter((layer) => layer !== '')))
  for (const [from, allowed] of Object.entries(MODULES))
    if (allowed !== 'any')
      for (const to of allowed) assert.ok(to in MODULES && mayImport(from, to), `${from} imports ${to}`)
})

/** Joins two parts of a text that this file must not contain as a whole, because the rules apply to it too. */
const split = (head: string, tail: string): string => head + tail

/** For each rule, which is named by a part of its name: sources that break it, and sources that do not. */
type Snippet = readonly [path: string, text: string, beside?: Snippet]
const sourcesIn = ([path, text, beside]: Snippet): readonly Source[] => [
  source(path, text),
  ...(beside === undefined ? [] : sourcesIn(beside)),
]
const EXAMPLES: readonly {
  readonly rule: string
  readonly bad: readonly Snippet[]
  readonly good: readonly Snippet[]
}[] = [
  {
    rule: 'only a transition',
    bad: [
      ['src/client/queue/a.ts', 'later.op.delete(id)'],
      ['src/client/queue/worker/a.ts', 'records[section].op.put(id, value)'],
      ['src/client/queue/a.ts', 'await records.about.put(id, value)'],
      ['src/client/queue/a.ts', "packedOperation(records, 'cancel', { ids })"],
      ['src/client/undo/a.ts', "const request = { type: 'put', put }"],
      ['src/client/a.ts', 'recordsOf(client, name).jobs.op.put(id, value)'],
    ],
    good: [
      ['src/client/queue/state/a.ts', 'later.op.delete(id)'],
      ['src/client/queue/a.ts', 'ticks.op.put(name, time); later.op.get(id) // view.op.put(key)'],
      ['src/client/locks/a.ts', 'view.op.put(key, value)'],
    ],
  },
  {
    rule: 'imports between modules',
    bad: [
      ['src/raft/a.ts', "import { x } from '../storage/wal/index.ts'"],
      ['src/platform/base/a.ts', "export { x } from '../../raft/index.ts'"],
      ['src/api/listener/a.ts', "import type { X } from '../../cluster/member/index.ts'"],
      ['src/cluster/member/a.ts', "import { openNodeWorld } from '../../platform/world/node/index.ts'"],
      ['src/lab/sim-a.ts', "import { openNodeWorld } from '../platform/world/node/index.ts'"],
      ['src/lab/a.ts', "import { x } from '../cli/main.ts'"],
      ['src/client/rpc/a.ts', "import type { x } from '../queue/b.ts'"],
      ['src/server/a.ts', "import { x } from '../client/index.ts'"],
      ['src/client/a.ts', "const x = import('../cluster/member/index.ts')"],
      ['src/raft/a.ts', "import '../../test/a.ts'"],
      ['src/unheard/a.ts', "import { x } from '../raft/index.ts'"],
      ['src/objects/placement-groups/a.ts', "import { x } from '../s3/index.ts'"],
    ],
    good: [
      [
        'src/raft/a.ts',
        "import { x } from '../platform/base/index.ts'\nimport type { World } from '../platform/world/index.ts'",
      ],
      ['src/replication/replica/a.ts', "import { x } from '../../storage/mvcc/index.ts'"],
      ['src/raft/a.test.ts', "import { x } from '../storage/wal/index.ts'"],
      ['src/objects/placement-groups/a.ts', "import { x } from '../metadata/index.ts'"],
      ['src/index.ts', "import { x } from './platform/world/node/index.ts'"],
      ['src/cli/a.ts', "import { x } from '../platform/world/node/index.ts'"],
      ['src/lab/real/a.ts', "import { x } from '../../platform/world/node/index.ts'"],
      ['src/lab/a.ts', "import { x } from '../raft/index.ts'"],
      ['src/raft/a.ts', "// like import { x } from '../storage/wal/index.ts'"],
    ],
  },
  {
    rule: 'only entry point',
    bad: [
      ['src/replication/replica/a.ts', "import { x } from '../../raft/progress.ts'"],
      ['web/console/a.tsx', "import { x } from '../../src/client/base/types.ts'"],
    ],
    good: [
      ['src/replication/replica/a.ts', "import { x } from './b.ts'\nimport { y } from '../../raft/index.ts'"],
      ['src/replication/replica/a.test.ts', "import { x } from '../../raft/progress.ts'"],
    ],
  },
  {
    rule: 'node:* only',
    bad: [
      ['src/raft/a.ts', "import fs from 'node:fs'"],
      ['src/platform/world/a.ts', "import fs from 'node:fs'"],
      ['src/lab/sim-a.ts', "import 'node:fs'"],
    ],
    good: [
      ['src/platform/world/node/a.ts', "import fs from 'node:fs'"],
      ['src/raft/a.test.ts', "import fs from 'node:fs'"],
      ['src/raft/a.ts', "const text = `import fs from 'node:fs'`"],
    ],
  },
  {
    rule: 'packages only',
    bad: [
      ['src/raft/a.ts', "import x from 'left-pad'"],
      ['src/storage/engine/memory.ts', "import { open } from 'lmdb'"],
      ['src/storage/engine/lmdb/open.ts', "import { open } from 'lmdb'"],
      ['src/protocol/wire/a.ts', "import x from '@grpc/grpc-js'"],
      ['src/protocol/wire/a.ts', "import { h } from 'preact'"],
    ],
    good: [
      ['src/storage/engine/lmdb.ts', "import { open } from 'lmdb'"],
      ['src/storage/engine/lmdb-cursor.ts', "import type { Key } from 'lmdb'"],
      ['src/replication/transport/a.ts', "import { sha256 } from '@noble/hashes/sha2.js'"],
      ['src/protocol/wire/a.test.ts', "import x from '@grpc/grpc-js'"],
      ['web/console/a.tsx', "import { useState } from 'preact/hooks'"],
    ],
  },
  {
    rule: "between the client's folders",
    bad: [
      ['src/client/base/a.ts', "import { x } from '../leases/b.ts'"],
      ['src/client/keys/a.ts', "import { x } from '../watches/b.ts'"],
      ['src/client/watches/a.ts', "import type { X } from '../store-calls/b.ts'"],
      ['src/client/queue/steps/a.ts', "import { x } from '../../undo/b.ts'"],
      ['src/client/queue/a.ts', "import type { Client } from '../interface.ts'"],
      ['src/client/keys/a.ts', "import { x } from '../spaces.ts'"],
      ['src/client/unlisted/a.ts', "import { x } from '../base/b.ts'"],
    ],
    good: [
      ['src/client/client.ts', "import { x } from './queue/b.ts'\nimport { y } from './spaces.ts'"],
      ['src/client/queue/steps/a.ts', "import { x } from '../worker/b.ts'\nimport { y } from '../../keys/b.ts'"],
      ['src/client/base/a.ts', "import { x } from '../rpc/index.ts'"],
      ['src/client/rpc/a.test.ts', "import { x } from '../queue/b.ts'"],
    ],
  },
  {
    rule: 'no clock, randomness',
    bad: [
      ['src/raft/a.ts', 'const now = Date.now()'],
      ['src/raft/a.ts', 'const now = new Date()'],
      ['src/raft/a.ts', 'const day = new Date(text)'],
      ['src/raft/a.ts', 'const hour = new Date(timeMs).getHours()'],
      ['src/raft/a.ts', 'x = `${Math.random()}`'],
      ['src/raft/a.ts', 'setTimeout(f, 1)'],
      ['src/raft/a.ts', 'const later = { f: setImmediate }'],
      ['src/raft/a.ts', 'if (process.env.X) y()'],
      ['src/raft/a.ts', 'performance.now()'],
      ['src/lab/sim-a.ts', 'console.log(1)'],
      ['src/client/a.ts', 'AbortSignal.timeout(5)'],
      ['src/client/a.ts', 'names.sort((a, b) => a.localeCompare(b))'],
      ['src/index.ts', 'crypto.randomUUID()'],
    ],
    good: [
      ['src/raft/a.ts', 'clock.setTimer(1, f) // not setTimeout(f, 1)'],
      ['src/lab/sim-a.ts', 'const since = new Date(timeMs)'],
      ['src/raft/a.ts', 'const message = "use Date.now()"'],
      ['src/lab/sim-a.ts', 'host.process.name; const { process } = x; process.name'],
      ['src/cli/a.ts', 'process.exit(1)'],
      ['src/raft/a.test.ts', 'setTimeout(f, 1)'],
    ],
  },
  {
    rule: 'no test runner can fake',
    bad: [
      ['src/platform/world/node/a.ts', 'setTimeout(f, 1)'],
      ['src/platform/world/node/a.ts', 'const now = performance.now()'],
      ['src/platform/world/node/a.ts', 'const now = new Date()'],
    ],
    good: [
      ['src/platform/world/node/a.ts', 'time().setTimeout(f, 1)\nnew Date(time().Date.now())'],
      ['src/platform/world/node/a.test.ts', 'setTimeout(f, 1)'],
      ['src/cli/a.ts', 'setTimeout(f, 1)'],
    ],
  },
  {
    rule: 'mutable state',
    bad: [
      ['src/raft/a.ts', 'let count = 0'],
      ['src/raft/a.ts', 'export var count = 0'],
      ['src/raft/a.ts', 'const cache = new Map<string, number>()'],
      ['src/raft/a.ts', 'const cache: Map<string, number> = new Map()'],
      ['src/raft/a.ts', 'const list: number[] = []'],
      ['src/raft/a.ts', 'const state = { count: 0 }'],
      ['src/raft/a.ts', 'export const state: Record<string, number> = {\n  a: 1,\n}'],
    ],
    good: [
      ['src/raft/a.ts', 'function f() {\n  let count = 0\n}'],
      ['src/raft/a.ts', 'const names: ReadonlySet<string> = new Set(["a"])'],
      ['src/raft/a.ts', 'const list: readonly number[] = [1]'],
      ['src/raft/a.ts', 'const list = [1, [2]] as const'],
      ['src/raft/a.ts', 'const state: Readonly<Record<string, number>> = { a: 1 }'],
      ['src/raft/a.ts', 'export const silent: Diagnostics = { log() {} }'],
      ['src/raft/a.ts', 'const add = (a: number): number => a'],
    ],
  },
  {
    rule: 'by callback',
    bad: [
      ['src/raft/a.ts', 'async function f() {}'],
      ['src/cluster/member/a.ts', 'function f(): Promise<void> {}'],
      ['src/storage/engine/memory.ts', 'x.then(f)'],
    ],
    good: [
      ['src/storage/engine/lmdb.ts', 'await x'],
      ['src/storage/engine/open.ts', "import('./lmdb.ts').then(opened, failed)"],
      ['src/client/a.ts', 'async function f() {}'],
      ['src/raft/a.ts', '// no Promise here\nconst x = { async: 1 }'],
      ['src/storage/mvcc/a.ts', 'if (request.then) f(node.then)'],
    ],
  },
  {
    rule: 'real or simulated',
    bad: [['src/cluster/member/a.ts', 'if (world.isSimulated) skip()']],
    good: [
      ['src/cluster/member/a.ts', '// the same when simulated'],
      ['src/lab/a.ts', 'const simulation = 1'],
    ],
  },
  {
    rule: 'exits its host',
    bad: [
      ['src/platform/world/node/a.ts', 'process.exit(1)'],
      ['src/index.ts', "process.on('SIGTERM', f)"],
    ],
    good: [
      ['src/platform/world/node/a.ts', 'process.kill(id, 0)'],
      ['src/cli/a.ts', 'process.exit(1)'],
    ],
  },
  {
    rule: 'no markup',
    bad: [
      ['web/console/a.ts', 'element.innerHTML = key'],
      ['web/console/a.tsx', '<p dangerouslySetInnerHTML={{ __html: key }} />'],
    ],
    good: [['web/console/a.tsx', '<p>{key}</p>']],
  },
  {
    rule: 'Buffer only',
    bad: [['src/protocol/wire/a.ts', 'Buffer.from(x)']],
    good: [
      ['src/protocol/wire/a.ts', 'const x: ArrayBuffer = y'],
      ['src/platform/world/node/a.ts', 'Buffer.from(x)'],
    ],
  },
  {
    rule: 'folders at most',
    bad: [['src/raft/a/b/c/d.ts', '']],
    good: [['src/platform/world/node/a.ts', '']],
  },
  {
    rule: 'no file over',
    bad: [['src/raft/a.ts', '\n'.repeat(601)]],
    good: [['src/raft/a.ts', '\n'.repeat(600)]],
  },
  {
    rule: 'states its guarantees',
    bad: [
      ['src/raft/a.ts', ''],
      ['src/raft/index.ts', 'export {}'],
      ['src/raft/index.ts', '/** Raft. Never: lies. */'],
      ['src/raft/index.ts', '/** Raft. Guarantees: (1) much. */'],
      ['src/raft/index.ts', '/** Raft. Guarantees: (1) safety. Never: lies. */'],
    ],
    good: [
      ['src/raft/types.ts', ''],
      ['src/protocol/etcd/etcd-types.ts', ''],
      ['src/raft/index.ts', '/**\n * Raft. Start with `a.ts`.\n * Guarantees: (1) safety.\n * Never: lies.\n */'],
    ],
  },
  {
    rule: 'opens with its purpose',
    bad: [['src/raft/a.ts', "import { x } from './b.ts'"]],
    good: [
      ['src/raft/a.ts', '/** Why. */'],
      ['src/cli/main.ts', '#!/usr/bin/env node\n// Why.'],
      ['src/raft/a.test.ts', "import { x } from './b.ts'"],
    ],
  },
  {
    rule: 'left for later',
    bad: [['src/raft/a.ts', split('// TO', 'DO: more')]],
    good: [['src/raft/a.ts', '// done']],
  },
  {
    rule: 'one machine',
    bad: [['test/a.ts', split("open('/ho", "me/me/x')")]],
    good: [['src/raft/a.ts', "import x from '../work/root.ts' // a/work/b"]],
  },
  {
    rule: 'skipped silently',
    bad: [
      ['src/raft/a.test.ts', "test.only('x', f)"],
      ['test/a.test.ts', "test('x', { skip: true }, f)"],
    ],
    good: [['test/a.test.ts', "test('x', { skip: 'needs etcdctl' }, f)"]],
  },
  {
    rule: 'one meaning in a module',
    bad: [
      ['src/raft/a.ts', 'type Asked = string', ['src/raft/b.ts', 'export type Asked = number']],
      ['web/console/a.tsx', 'interface Row {}', ['web/console/b.tsx', 'type Row<T> = T']],
    ],
    good: [
      ['src/raft/a.ts', 'type Asked = string', ['src/storage/wal/b.ts', 'type Asked = number']],
      ['src/raft/a.ts', "import type { Asked } from './b.ts'", ['src/raft/b.ts', 'export type Asked = number']],
      ['web/console/a.tsx', 'type Props = {}', ['web/console/b.tsx', 'type Props = {}']],
      ['src/raft/a.ts', 'type Asked = string', ['src/raft/a.test.ts', 'type Asked = number']],
    ],
  },
  {
    rule: 'quotes an error message',
    bad: [
      ['src/client/a.ts', "error.message.includes('gone')"],
      ['src/client/a.ts', '/gone/i.test(error.message)'],
    ],
    good: [['src/client/a.ts', 'error.message.includes(PHRASE.leaseEnded)']],
  },
  {
    rule: 'not silenced',
    bad: [
      ['src/raft/a.ts', 'x as any'],
      ['test/a.ts', split('// @ts-', 'ignore')],
    ],
    good: [['src/raft/a.ts', '// as any server would\nx as unknown']],
  },
]

test('every rule has examples, and each example is checked rightly', () => {
  for (const rule of RULES) {
    const examples = EXAMPLES.filter((example) => rule.name.includes(example.rule))
    assert.equal(examples.length, 1, `examples of "${rule.name}"`)
    for (const { bad, good } of examples) {
      for (const snippet of bad) {
        assert.notEqual(rule.check(sourcesIn(snippet)).length, 0, `${rule.name} misses ${snippet.join(': ')}`)
      }
      for (const snippet of good) {
        assert.deepEqual(rule.check(sourcesIn(snippet)), [], `${rule.name} is wrong about ${snippet.join(': ')}`)
      }
    }
  }
})

test('a violation is told by file and line', () => {
  const rule = RULES.find(({ name }) => name.startsWith('no clock'))
  assert.deepEqual(rule?.check([source('src/raft/a.ts', '/* Date.now()\n */\n\nf(Date.now())')]), [
    { path: 'src/raft/a.ts', line: 4, what: 'Date.now' },
  ])
})

test('blanking keeps lines and code, and drops prose', () => {
  const text = [
    "const a = 'it''s' // don't",
    'const b = `x ${c + `y ${d}` + "}"} z` /* `',
    ' */ const e = /["\'/`]/g.test(f) ? 1 / 2 / 3 : { g: `h` }',
    "const i = '\\'' + j",
  ].join('\n')
  const code = blank(text)
  assert.equal(code.length, text.length)
  assert.equal(code.split('\n').length, 4)
  for (const name of ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'i', 'j']) assert.match(code, new RegExp(`\\b${name}\\b`))
  for (const name of ['it', 'don', 'x', 'y', 'z', 'h']) assert.doesNotMatch(code, new RegExp(`\\b${name}\\b`))
  assert.match(code, /1 \/ 2 \/ 3/)
})

test('imports are found in every form', () => {
  const text = [
    "import a from './a.ts'",
    'import type { B } from "./b.ts"',
    "import './c.ts'",
    "export * from './d.ts'",
    "const e = import('./e.ts')",
    "import {\n  f,\n} from './f.ts'",
    "// import './g.ts'",
  ].join('\n')
  assert.deepEqual(
    importsOf(source('src/a.ts', text)).map(({ specifier }) => specifier),
    ['./a.ts', './b.ts', './c.ts', './d.ts', './e.ts', './f.ts'],
  )
})
