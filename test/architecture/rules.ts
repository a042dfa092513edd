/**
 * The rules of the design that a program can check. Each is a function from the sources to its violations. They scan text
 * and not types, so they are quick, and an exception is a line here with its reason.
 */
import { importsOf, isTest, lineOf, resolvePath, type Source } from './sources.ts'
import { IMPURE_MODULES, layerOf, mayImport, moduleOf, NODE_WORLD } from './layers.ts'

export type Violation = { readonly path: string; readonly line: number; readonly what: string }

export type Rule = {
  readonly name: string
  /** What to do about a violation. */
  readonly fix: string
  check(sources: readonly Source[]): Violation[]
}

const CLIENT_CORE = ['base', 'leases', 'keys', 'watches', 'store-calls'] as const
/**
 * The client's folders from the bottom up, and which others each may import. Below them is the module `rpc`. Above them
 * are the files at the client's top, which assemble it, and which no folder imports.
 */
const CLIENT_FOLDERS: Readonly<Record<string, readonly string[]>> = {
  base: [],
  leases: ['base'],
  keys: ['base', 'leases'],
  watches: ['base', 'leases', 'keys'],
  'store-calls': ['base', 'leases', 'keys', 'watches'],
  // The features.
  available: ['base'],
  objects: ['base'],
  tables: CLIENT_CORE,
  sharded: [...CLIENT_CORE, 'tables'],
  locks: CLIENT_CORE,
  primitives: CLIENT_CORE,
  queue: [...CLIENT_CORE, 'locks', 'primitives'],
  undo: [...CLIENT_CORE, 'queue'],
}
const CLIENT_TOP = 'the top'

/**
 * Checks signatures and asks notaries by functions that browsers and Node.js share. `proof` is for programs without a
 * World, so nobody could pass them in.
 */
const WEB = 'src/ops/proof/web.ts'

/** Observes the process's exit to stop worker threads safely, and calls `process.exit` only inside those. */
const THREADS = 'src/platform/world/node/threads.ts'

/** Only `skein.start()` calls them. */
const STOP_SIGNALS: readonly string[] = [
  'src/platform/world/node/stop-signals.ts',
  'src/platform/world/node/deferred-exit.ts',
]
/** It deletes them when the process exits, with one listener for all, and handles no signal. */
const TEMPORARY_STORES = 'src/platform/world/node/temporary-directory.ts'

/** Layers that run inside a server, where results arrive by callback. */
const CALLBACK_LAYERS: readonly string[] = ['raft', 'protocol', 'storage', 'replication', 'cluster', 'api', 'objects']
const usesCallbacks = (module = ''): boolean => module === 'platform/tasks' || CALLBACK_LAYERS.includes(layerOf(module))

const MAX_FILE_LINES = 600
const MAX_DEPTH = 4

/** The files of the lmdb engine: the one library that does its own I/O, and answers with promises. */
function isLmdb(path: string): boolean {
  return /^src\/storage\/engine\/lmdb(?:-[a-z-]+)?\.ts$/.test(path)
}

function touchesWorld(path: string): boolean {
  return isTest(path) || path.startsWith('bench/') || IMPURE_MODULES.includes(moduleOf(path) ?? '')
}

function violation(source: Source, at: number, what: string): Violation {
  return { path: source.path, line: lineOf(source.text, at), what }
}

/**
 * Returns a violation for every match of `pattern` in the files that `applies` chooses. It looks at their code, or at
 * their whole text.
 */
function scan(
  sources: readonly Source[],
  applies: (path: string) => boolean,
  pattern: RegExp,
  field: 'code' | 'text' = 'code',
): Violation[] {
  const found: Violation[] = []
  for (const source of sources) {
    if (!applies(source.path)) continue
    for (const match of source[field].matchAll(pattern)) found.push(violation(source, match.index, match[0].trim()))
  }
  return found
}

/** The folder of the client in which a file is, with its subfolders. Undefined if it is in another module. */
function clientFolderOf(path: string): string | undefined {
  if (moduleOf(path) !== 'client') return undefined
  const [folder, file] = path.split('/').slice(2)
  return file === undefined ? CLIENT_TOP : folder
}

function mayDependOn(folder: string, target: string): boolean {
  return folder === target || folder === CLIENT_TOP || CLIENT_FOLDERS[folder]?.includes(target) === true
}

/** Returns where the value that begins at `at` ends, which is the bracket that matches its first one. */
function endOfValue(code: string, at: number): number {
  let depth = 0
  for (let i = at; i < code.length; i++) {
    const character = code[i] ?? ''
    if ('([{'.includes(character)) depth++
    else if (')]}'.includes(character) && --depth === 0) return i + 1
  }
  return code.length
}

function mutableModuleState(source: Source): Violation[] {
  const found: Violation[] = []
  for (const match of source.code.matchAll(/^(?:export )?(?:let|var) \w+/gm)) {
    found.push(violation(source, match.index, match[0]))
  }
  const constant =
    /^(?:export )?const (\w+)(?:: ([^=]*(?:=>[^=]*)*?))? = (new (?:Map|Set|WeakMap|WeakSet|Array)\b|\[|\{)/gm
  for (const match of source.code.matchAll(constant)) {
    const [whole, name, type = '', value = ''] = match
    if (/readonly|Readonly/.test(type)) continue
    // A named type decides for itself, and Map and the like are mutable by name.
    if (value === '{' && type !== '' && !/^(?:Record|Partial|object)\b|^\{/.test(type.trim())) continue
    const end = endOfValue(source.code, match.index + whole.length - (value.length === 1 ? 1 : 0))
    if (/^\s*(?:as const|satisfies)\b/.test(source.code.slice(end))) continue
    found.push(violation(source, match.index, `const ${name} = ${value}`))
  }
  return found
}

const isSource = (path: string): boolean => path.startsWith('src/') && !isTest(path)

/** Types that each file may have for itself: they mean the same everywhere, and differ only in what the file is about. */
const OWN_TYPES: ReadonlySet<string> = new Set(['Props', 'RowProps', 'State', 'Kinds'])

function typesOfTwoFiles(sources: readonly Source[]): Violation[] {
  const first = new Map<string, string>()
  const found: Violation[] = []
  for (const source of sources) {
    const module = isPage(source.path) ? 'console' : moduleOf(source.path)
    // The files directly in `src/` are faces for different places, so they have the same names.
    if (isTest(source.path) || module === undefined || module === '') continue
    for (const { index, 1: name = '' } of source.code.matchAll(/^(?:export )?(?:type|interface) (\w+)/gm)) {
      const other = first.get(`${module} ${name}`) ?? source.path
      first.set(`${module} ${name}`, other)
      if (other !== source.path && !OWN_TYPES.has(name))
        found.push(violation(source, index, `${name} is in ${other} too`))
    }
  }
  return found
}

/** Globals that could differ between two runs. The lookbehind ignores properties of the same name. */
const WORLDLY = new RegExp(
  [
    String.raw`(?<![.\w])(?:setTimeout|setInterval|setImmediate|clearTimeout|clearInterval|clearImmediate)\b`,
    String.raw`(?<![.\w])(?:queueMicrotask|require)\s*\(|\bglobalThis\.fetch\b|\bawait fetch\s*\(`,
    // `new Date(timeMs)` reads no clock, but its local fields depend on the time zone.
    String.raw`\.get(?:FullYear|Month|Date|Day|Hours|Minutes|TimezoneOffset)\(\)|\.to(?:Date|Time)String\(`,
    String.raw`(?<![.\w])new Date\b(?!\(\w+Ms\))|(?<![.\w]|new )Date\s*\(|(?<![.\w])Date\.\w+`,
    String.raw`\bMath\.random\b|\bAbortSignal\.timeout\b`,
    String.raw`(?<![.\w])process\.(?:env|argv|pid|ppid|hrtime|nextTick|exit|exitCode|abort|on|once|cwd|memoryUsage|platform|stdin|stdout|stderr|versions?|uptime|cpuUsage|kill|arch|execPath)\b`,
    String.raw`(?<![.\w])performance\.\w+`,
    String.raw`(?<![.\w])crypto\.(?:getRandomValues|randomUUID|randomBytes|subtle)\b`,
    String.raw`(?<![.\w])(?:console|Intl)\.\w+|\.(?:toLocale\w+|localeCompare)\s*\(`,
    String.raw`(?<![.\w])(?:new WeakRef|new FinalizationRegistry|new Worker|new MessageChannel|Atomics\.\w+)\b`,
  ].join('|'),
  'g',
)

/** Whether a file belongs to the page that servers serve. */
function isPage(path: string): boolean {
  return path.startsWith('web/console/')
}

/** Returns whether a file may import this package. */
function mayUsePackage(path: string, name: string): boolean {
  if (touchesWorld(path) && !path.startsWith('src/')) return true
  if (isTest(path)) return true
  if (path.startsWith('web/')) return name === 'preact'
  if (name === 'lmdb') return isLmdb(path)
  if (name === 'bcryptjs') return moduleOf(path) === NODE_WORLD
  if (name === 'mrmime') return moduleOf(path) === 'cli'
  if (name === 'csv-parse') return moduleOf(path) === 'ops/node/tables'
  // Optional peer dependencies, which are loaded on use.
  if (name === 'ioredis' || name === 'pg') return path === 'src/cli/migration/drivers.ts'
  if (name === 'better-auth' || name === '@better-auth/core')
    return path === 'src/better-auth.ts' || path === 'src/client/better-auth/peer.d.ts'
  // Only its types.
  if (name === 'bullmq') return moduleOf(path) === 'client/bullmq' || path === 'src/bullmq.ts'
  return name === '@noble/hashes'
}

/** These read the errors of other programs, which have no codes, or only choose how a message is printed. */
const READS_FOREIGN_ERRORS: ReadonlySet<string> = new Set([
  'src/api/etcd/inner-calls.ts',
  'src/cli/exit.ts',
  'src/cli/migration/remote-hints.ts',
  'src/client/queue/job-failure.ts',
  'src/ops/backup/s3-errors.ts',
  'src/ops/migration/redis-value.ts',
])
const LITERAL_WORDING =
  /\b(?:message|reason)\??\.(?:includes|startsWith|endsWith|match)\(['`/]|\/\w*\.(?:test|exec)\([\w.?]*\b(?:message|reason)\)/g

/** A write through a view other than those without jobs, a write as etcd's message, or a change of packed jobs. */
const JOB_WRITE = new RegExp(
  [
    String.raw`(?<!\b(?:ticks|next|schedules|timetable))\.op\.(?:put|delete|deleteRange)\((?!SETTINGS)`,
    String.raw`(?<![.\w])op\.(?:put|delete|deleteRange)\(`,
    String.raw`(?:(?<![.\w#])|records\.)(?:client|jobs|claims|later|due|about|dead|why|done|results|segments|held)\.(?:put|delete|deleteRange|update)\(`,
    String.raw`\ball\.(?:put|deleteRange|update)\((?!\s*SETTINGS)|\b(?:await |records\.)all\.delete\(`,
    String.raw`\btype: '(?:put|deleteRange|enqueue)'|\bpackedOperation\([\w.]+, '(?:complete|unpack|release|cancel)'`,
  ].join('|'),
  'g',
)

/** An undo's writer commits the bytes that `state/reverted.ts` chooses, as it does for any key. */
const JOB_WRITERS = /^src\/client\/(?:queue\/state\/|bullmq\/|undo\/(?:writer|settings-steps)\.ts)/

function foreignJobWrites(source: Source): Violation[] {
  const { path, text, code } = source
  const knowsJobs =
    /^src\/client\/(?:queue|undo)\//.test(path) || (path.startsWith('src/client/') && /\brecordsOf\b/.test(code))
  if (!isSource(path) || !knowsJobs || JOB_WRITERS.test(path)) return []
  const inCode = [...text.matchAll(JOB_WRITE)].filter(({ index }) => code[index] !== ' ')
  return inCode.map((match) => violation(source, match.index, match[0]))
}

export const RULES: readonly Rule[] = [
  {
    name: 'imports between modules point downwards',
    fix: 'move the code to the module that may know both, or pass what is needed as an argument',
    check: (sources) =>
      sources.flatMap((source) => {
        const module = moduleOf(source.path)
        if (module === undefined || isTest(source.path)) return []
        return importsOf(source).flatMap(({ specifier, at }) => {
          if (!specifier.startsWith('.')) return []
          const target = resolvePath(source.path, specifier)
          const to = moduleOf(target)
          if (to === undefined) return [violation(source, at, `src must not import ${target}`)]
          return mayImport(module, to)
            ? []
            : [violation(source, at, `${module === '' ? 'src' : module} must not import ${to || target}`)]
        })
      }),
  },
  {
    name: "a module's index.ts is its only entry point",
    fix: "import from the module's index.ts, and export there what others need",
    check: (sources) =>
      sources.flatMap((source) => {
        const module = moduleOf(source.path)
        if ((module === undefined && !isPage(source.path)) || isTest(source.path)) return []
        return importsOf(source).flatMap(({ specifier, at }) => {
          if (!specifier.startsWith('.')) return []
          const target = resolvePath(source.path, specifier)
          const to = moduleOf(target)
          if (to === undefined || to === module || to === '' || target === `src/${to}/index.ts`) return []
          // The index file also exports what only Skein's own tools may use.
          if (module === '' && target === 'src/client/public-types.ts') return []
          return [violation(source, at, `${target} is inside ${to}`)]
        })
      }),
  },
  {
    name: "imports between the client's folders point downwards",
    fix: 'move what both need to a lower folder, or join the features in client.ts; a new folder goes into CLIENT_FOLDERS',
    check: (sources) =>
      sources.flatMap((source) => {
        const folder = clientFolderOf(source.path)
        if (folder === undefined || isTest(source.path)) return []
        return importsOf(source).flatMap(({ specifier, at }) => {
          const target = clientFolderOf(resolvePath(source.path, specifier))
          const isAllowed = target === undefined || mayDependOn(folder, target)
          return isAllowed ? [] : [violation(source, at, `${folder} must not import ${target}`)]
        })
      }),
  },
  {
    name: "only a transition writes a job's keys",
    fix: 'add a transition to src/client/queue/state, and its cells to the table test there',
    check: (sources) => sources.flatMap(foreignJobWrites),
  },
  {
    name: 'node:* only where the world is touched (rule 1)',
    fix: 'go through an interface of World, or move the code to world/node, ops/node, cli, bench, a test, lab/real or lab/sandbox',
    check: (sources) =>
      sources.flatMap((source) =>
        touchesWorld(source.path)
          ? []
          : importsOf(source)
              .filter(({ specifier }) => specifier.startsWith('node:'))
              .map(({ specifier, at }) => violation(source, at, specifier)),
      ),
  },
  {
    name: 'packages only where they belong (rule 1)',
    fix: 'the library may use @noble/hashes anywhere, lmdb in engine/lmdb*.ts, bcryptjs in world/node, csv-parse in ops/node/tables and drivers in cli/migration/drivers.ts; do without others',
    check: (sources) =>
      sources.flatMap((source) =>
        importsOf(source).flatMap(({ specifier, at }) => {
          if (specifier.startsWith('.') || specifier.startsWith('node:')) return []
          const name = specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/')
          return mayUsePackage(source.path, name) ? [] : [violation(source, at, specifier)]
        }),
      ),
  },
  {
    name: 'no clock, randomness, timer or process outside of the world (rule 1)',
    fix: 'take it from World: clock, random, endOfTurn, diagnostics',
    check: (sources) => scan(sources, (path) => isSource(path) && !touchesWorld(path) && path !== WEB, WORLDLY),
  },
  {
    name: 'connections wait by timers that no test runner can fake (rule 1)',
    fix: 'take them from time() of world/node/time.ts',
    check: (sources) =>
      scan(
        sources,
        (path) =>
          isSource(path) && path.startsWith('src/platform/world/node/') && path !== 'src/platform/world/node/time.ts',
        /(?<![.\w])(?:(?:set|clear)(?:Timeout|Interval|Immediate)\s*\(|performance\.now\b|Date\.now\b|new Date\(\))/g,
      ),
  },
  {
    name: 'no mutable state at module level (rule 1)',
    fix: 'hold it in what createX() returns; a constant says so: `as const`, readonly T[], ReadonlyMap, ReadonlySet',
    // Signals reach the whole process, so the files to remove on one are listed once for it. The switch for lab checks
    // is reset before each simulated turn returns, so it carries nothing from one process or run to another. Neither
    // does the scratch buffer of `ProtobufWriter`, a static field, which is overwritten before it is read. The listeners
    // of a process's threads are shared as its ports are, and no simulation has threads.
    check: (sources) =>
      sources
        .filter(({ path }) => isSource(path) && path !== 'src/ops/node/temporary.ts' && path !== TEMPORARY_STORES)
        .filter(({ path }) => path !== 'src/platform/base/lab-checks.ts')
        .filter(({ path }) => path !== 'src/platform/world/node/thread-listeners.ts')
        .flatMap(mutableModuleState),
  },
  {
    name: 'servers complete by callback (rule 3)',
    fix: 'give the result to a callback; promises are for client, the entry points, cli, lab and tests',
    check: (sources) =>
      scan(
        sources,
        (path) => isSource(path) && usesCallbacks(moduleOf(path)) && !isLmdb(path),
        // `import('./x.ts').then(a, b)` takes callbacks: loading on demand has no other form.
        /(?<![.\w])(?:async|await|Promise)\b(?!\s*:)|(?<!\bimport\('[^']*'\))\.then\s*\(/g,
      ),
  },
  {
    name: 'the same code, real or simulated (rule 5)',
    fix: 'give the simulator another World; the code must not import',
    check: (sources) =>
      scan(
        sources,
        (path) => isSource(path) && path !== 'src/lab.ts' && !['lab', 'cli'].includes(layerOf(moduleOf(path) ?? '')),
        /\b(?:is|in|when|if)?_?[sS]imulat(?:ed|ion|or|ing)\b/g,
      ),
  },
  {
    name: 'the library never exits its host or handles its signals (rule 8)',
    fix: 'call world.fail, or return a Failure; only cli decides about the process',
    check: (sources) =>
      scan(
        sources,
        (path) =>
          isSource(path) &&
          moduleOf(path) !== 'cli' &&
          moduleOf(path) !== 'ops/node' &&
          ![THREADS, TEMPORARY_STORES, ...STOP_SIGNALS].includes(path),
        /(?<![.\w])process\.(?:exit|abort|exitCode|on|once|addListener|prependListener)\b/g,
      ),
  },
  {
    name: 'the console makes no markup of data (rule 9)',
    fix: 'draw elements with Preact, which makes text nodes of texts',
    check: (sources) =>
      scan(
        sources,
        isPage,
        /\b(?:(?:inner|outer)HTML|dangerouslySetInnerHTML|insertAdjacentHTML|setHTMLUnsafe|createContextualFragment|DOMParser|srcdoc)\b/g,
        'text',
      ),
  },
  {
    name: 'Buffer only where Node.js is at home (rule 10)',
    fix: 'use Uint8Array and the helpers of base/bytes.ts',
    check: (sources) =>
      scan(
        sources,
        (path) => isSource(path) && !touchesWorld(path) && path !== 'src/platform/base/bytes.ts' && !isLmdb(path),
        /(?<![.\w'"])Buffer\b/g,
      ),
  },
  {
    name: 'folders at most four deep',
    fix: 'src/layer/module/folder/file.ts is the limit: split the module',
    check: (sources) =>
      sources
        .filter(({ path }) => path.split('/').length - 1 > MAX_DEPTH)
        .map(({ path }) => ({ path, line: 1, what: 'too deep' })),
  },
  {
    name: `no file over ${MAX_FILE_LINES} lines`,
    fix: 'one noun per file: split it',
    check: (sources) =>
      sources.flatMap(({ path, text }) => {
        const lines = text.split('\n').length - 1
        return lines > MAX_FILE_LINES ? [{ path, line: MAX_FILE_LINES + 1, what: `${lines} lines` }] : []
      }),
  },
  {
    name: 'every module states its guarantees',
    fix: "open the module's index.ts with what it is for, `Start with …`, `Guarantees: (1) …`, `Never: …` and `Source: …`",
    check(sources) {
      const modules = new Map<string, string[]>()
      for (const { path } of sources) {
        const module = moduleOf(path)
        // A module that has only types does not need a face yet.
        if (module === undefined || module === '' || isTest(path) || /(?:^|[/-])types\.ts$/.test(path)) continue
        modules.set(module, [...(modules.get(module) ?? []), path])
      }
      const found: Violation[] = []
      for (const module of modules.keys()) {
        const path = `src/${module}/index.ts`
        const entry = sources.find((source) => source.path === path)
        const opening = entry === undefined ? undefined : /^\/\*\*[\s\S]*?\*\//.exec(entry.text)?.[0]
        if (opening === undefined)
          found.push({ path, line: 1, what: entry === undefined ? 'missing' : 'no doc comment' })
        else if (!/Guarantees:\s[\s\S]*\(1\)/.test(opening))
          found.push({ path, line: 1, what: 'no numbered Guarantees' })
        else if (!opening.includes('Never:')) found.push({ path, line: 1, what: 'no Never' })
        else if (!/\bStart[\s*]+with\b/.test(opening)) found.push({ path, line: 1, what: 'no file to start with' })
      }
      return found
    },
  },
  {
    name: 'every source file opens with its purpose',
    fix: 'open it with two to ten lines of comment: what for, what it promises, what it never does',
    check: (sources) =>
      sources
        .filter(({ path, text }) => !path.endsWith('.test.ts') && !/^(?:#!.*\n)?(?:\/\*\*|\/\/ )/.test(text))
        .map(({ path }) => ({ path, line: 1, what: 'no opening comment' })),
  },
  {
    name: 'nothing is left for later in a comment',
    fix: 'do it, or write it where open work is kept',
    check: (sources) => scan(sources, () => true, /\b(?:[T]ODO|[F]IXME|[X]XX)\b/g, 'text'),
  },
  {
    name: 'no path of one machine',
    fix: 'use os.tmpdir(), or a path relative to the repository',
    check: (sources) => scan(sources, () => true, /(?<![\w.\]*)])\/(?:work|home|root|Users|tmp)\//g, 'text'),
  },
  {
    name: 'no test is skipped silently',
    fix: "run it, or say why not: { skip: 'reason' }",
    check: (sources) =>
      scan(sources, isTest, /(?<!\bworld)\.(?:only|skip|todo)\s*\(|(?<![.\w])(?:only|skip|todo):\s*true\b/g),
  },
  {
    name: 'a type name has one meaning in a module',
    fix: 'name each by a noun that says what it is, or import the one that is there',
    check: typesOfTwoFiles,
  },
  {
    name: 'no decision quotes an error message',
    fix: 'use an error code, or a constant that the message is built from, as in platform/base/error-phrases.ts',
    // The lab's checkers also judge what an operator reads.
    check: (sources) =>
      scan(
        sources,
        (path) => isSource(path) && !path.startsWith('src/lab/') && !READS_FOREIGN_ERRORS.has(path),
        LITERAL_WORDING,
        'text',
      ),
  },
  {
    name: 'the type checker is not silenced',
    fix: 'describe the type; where it cannot be described, `unknown` and a check',
    check: (sources) => [
      ...scan(sources, () => true, /\bas any\b|<any>/g),
      ...scan(sources, () => true, /@ts-(?:ignore|nocheck)\b/g, 'text'),
    ],
  },
]
