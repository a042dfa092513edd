/**
 * The laws of the design that a program can check. Each is a function from the sources to its breaches. They scan text
 * and not types, so they are quick, and an exception is a line here with its reason.
 */
import { importsOf, isTest, lineOf, resolvePath, roomOf, type Source } from './tidy-sources.ts'

export type Breach = { readonly path: string; readonly line: number; readonly what: string }

export type Law = {
  readonly name: string
  /** What to do about a breach. */
  readonly fix: string
  check(sources: readonly Source[]): Breach[]
}

/**
 * Which rooms a room may import, besides base and world: see ARCHITECTURE.md, 'The rooms'. If a room opens or feeds
 * something that belongs to a room below its neighbours, that room is listed too.
 */
const KNOWS: Readonly<Record<string, readonly string[] | 'all'>> = {
  base: [],
  world: [],
  'world/node': [],
  'world/web': [],
  http: [],
  messages: ['http'],
  raft: [],
  // The format of frames between members follows Raft's own types.
  wire: ['raft', 'messages', 'http'],
  tasks: [],
  log: [],
  engine: [],
  mvcc: ['engine', 'wire', 'messages', 'http'],
  // `replica` feeds the engine, and reads the messages that `mvcc` executes.
  replica: ['tasks', 'raft', 'log', 'mvcc', 'engine', 'wire', 'messages', 'http'],
  // `causal` feeds the log and the engine that it is given.
  causal: ['log', 'engine', 'wire', 'messages', 'http'],
  links: ['wire', 'messages', 'http'],
  // `server` opens the log and the engine that its replicas share, and hands Raft's messages to `links`.
  server: ['tasks', 'replica', 'causal', 'links', 'raft', 'log', 'engine', 'wire', 'messages', 'http'],
  placement: ['replica', 'wire'],
  // `spaces` opens copies with all that a member has.
  spaces: ['tasks', 'placement', 'server', 'replica', 'causal', 'links', 'log', 'engine', 'wire', 'messages', 'http'],
  chunks: [],
  port: ['wire', 'messages', 'http'],
  // `etcd` gives the refusals of `mvcc` etcd's codes.
  etcd: ['tasks', 'port', 'wire', 'messages', 'http', 'server', 'spaces', 'mvcc', 'causal'],
  client: ['wire', 'messages', 'http'],
  // `files` asks the services of the space for files, under sessions as a client does.
  files: ['tasks', 'chunks', 'etcd', 'client', 'wire', 'messages', 'http'],
  s3: ['tasks', 'chunks', 'port', 'etcd', 'client', 'files', 'wire', 'messages', 'http'],
  // `shards` keeps its records in the space for files, and places copies by the rules for spaces. It knows nothing of S3.
  shards: ['tasks', 'placement', 'chunks', 'files', 'port', 'etcd', 'client', 'wire', 'messages', 'http'],
  // `health` judges what the client's calls return. The console bundles it for browsers.
  health: ['client', 'messages', 'http', 'wire'],
  proof: [],
  // `edge` runs on devices, which load as little as possible.
  edge: [],
  // `backup` reads what servers store, as a client does.
  backup: ['client', 'replica', 'mvcc', 'chunks', 'files', 's3', 'engine', 'wire', 'messages', 'http'],
  // `notary` follows a space as a client, and signs a tree over it.
  notary: ['client', 'proof'],
  // `migration` gets its connections to other stores from the command.
  migration: ['client'],
  // `host` makes one whole member, so only this room joins `server`, `port` and the client APIs. A new member asks the
  // cluster as a client. What a server counts of its past follows from the sentences that `health` makes of it.
  host: [
    'health',
    'tasks',
    'server',
    'spaces',
    'links',
    'port',
    'etcd',
    'client',
    'chunks',
    'files',
    's3',
    'shards',
    'wire',
    'messages',
    'http',
  ],
  // The judges know events and leases as the client hands them to applications.
  histories: ['client', 'wire', 'messages', 'http'],
  lab: 'all',
  // `lab/real` is the half of the lab that tests real processes.
  'lab/real': ['lab', 'histories', 'client', 'wire', 'messages', 'http', 'world/node'],
  // `lab/sandbox` takes the real world of Node.js away from ordinary code, and puts a simulated one in its place.
  'lab/sandbox': ['lab', 'histories', 'world/node'],
  cli: 'all',
  // The files directly in `src/` are what programs import.
  '': ['client', 'server', 'host', 'edge', 'world/node', 'world/web'],
}
/**
 * The features of the client, and which others each may import. All stand on the client's core, which knows none of
 * them: the folder `calls`, and the files beside it that are not named here.
 */
const FEATURES: Readonly<Record<string, readonly string[]>> = {
  leases: [],
  keys: ['leases'],
  watches: ['leases', 'keys'],
  'store-calls.ts': ['keys', 'watches'],
  available: [],
  wide: ['leases', 'keys', 'watches'],
  locks: ['leases', 'keys', 'store-calls.ts'],
  shared: ['leases', 'keys', 'watches', 'store-calls.ts'],
  queue: ['leases', 'keys', 'watches', 'store-calls.ts', 'locks', 'shared'],
}
/** The files that join the features to one client. No others import them. */
const JOINS: readonly string[] = ['client.ts', 'coordination-calls.ts', 'index.ts', 'interface.ts', 'option-table.ts']

/** No room below these may import them. */
const TOP_ROOMS: readonly string[] = ['cli', 'lab', 'lab/real', 'lab/sandbox', '']
/** The rooms of the lab that may touch the real world. */
const REAL_LAB: readonly string[] = ['lab/real', 'lab/sandbox']

/**
 * Checks signatures and asks notaries by functions that browsers and Node.js share. `proof` is for programs without a
 * World, so nobody could pass them in.
 */
const WEB = 'src/proof/web.ts'

/** Observes the process's exit to stop worker threads safely, and calls `process.exit` only inside those. */
const THREADS = 'src/world/node/threads.ts'

/** Rooms that run inside a server, where results come by callback. */
const SERVER_ROOMS: ReadonlySet<string> = new Set([
  'tasks',
  'raft',
  'log',
  'engine',
  'mvcc',
  'replica',
  'causal',
  'links',
  'server',
  'placement',
  'spaces',
  'chunks',
  'port',
  'etcd',
  'files',
  's3',
  'shards',
  'http',
  'messages',
  'wire',
])

const LONGEST_FILE = 600
const DEEPEST = 3

/** The files of the lmdb engine: the one library that does its own I/O, and answers with promises. */
function isLmdb(path: string): boolean {
  return /^src\/engine\/lmdb(?:-[a-z-]+)?\.ts$/.test(path)
}

function touchesWorld(path: string): boolean {
  const room = roomOf(path)
  const isAllowed = room === 'world/node' || room === 'world/web' || room === 'cli' || REAL_LAB.includes(room ?? '')
  return isTest(path) || path.startsWith('bench/') || isAllowed
}

function breach(source: Source, at: number, what: string): Breach {
  return { path: source.path, line: lineOf(source.text, at), what }
}

/**
 * Returns a breach for every match of `pattern` in the files that `applies` chooses. It looks at their code, or at
 * their whole text.
 */
function scan(
  sources: readonly Source[],
  applies: (path: string) => boolean,
  pattern: RegExp,
  field: 'code' | 'text' = 'code',
): Breach[] {
  const found: Breach[] = []
  for (const source of sources) {
    if (!applies(source.path)) continue
    for (const match of source[field].matchAll(pattern)) found.push(breach(source, match.index, match[0].trim()))
  }
  return found
}

function mayKnow(from: string, room: string, to: string): boolean {
  if (room === to || to === 'base' || to === 'world') return true
  if (to === 'world/node') return touchesWorld(from) || room === ''
  // A room that touches the real world would keep the lab out of a browser.
  if (REAL_LAB.includes(to)) return room === 'cli'
  const known = KNOWS[room]
  if (known === 'all') return to !== 'cli' && (room === 'cli' || to !== '')
  return known?.includes(to) === true && (REAL_LAB.includes(room) || !TOP_ROOMS.includes(to))
}

/** The folder of the client in which a file is, or its own name if it is in none. Undefined if it is not the client's. */
function partOf(path: string): string | undefined {
  const [, part] = /^src\/client\/([^/]+)/.exec(path) ?? []
  return part
}

function mayStandOn(part: string, target: string): boolean {
  const isCore = !(target in FEATURES) && !JOINS.includes(target)
  return isCore || part === target || JOINS.includes(part) || FEATURES[part]?.includes(target) === true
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

function mutableModuleState(source: Source): Breach[] {
  const found: Breach[] = []
  for (const match of source.code.matchAll(/^(?:export )?(?:let|var) \w+/gm)) {
    found.push(breach(source, match.index, match[0]))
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
    found.push(breach(source, match.index, `const ${name} = ${value}`))
  }
  return found
}

const isSource = (path: string): boolean => path.startsWith('src/') && !isTest(path)

/** Types that each file may have for itself: they mean the same everywhere, and differ only in what the file is about. */
const OWN_TYPES: ReadonlySet<string> = new Set(['Props', 'RowProps', 'State', 'Kinds'])

function typesOfTwoFiles(sources: readonly Source[]): Breach[] {
  const first = new Map<string, string>()
  const found: Breach[] = []
  for (const source of sources) {
    const room = isPage(source.path) ? 'console' : roomOf(source.path)
    // The files directly in `src/` are faces for different places, so they have the same names.
    if (isTest(source.path) || room === undefined || room === '') continue
    for (const { index, 1: name = '' } of source.code.matchAll(/^(?:export )?(?:type|interface) (\w+)/gm)) {
      const other = first.get(`${room} ${name}`) ?? source.path
      first.set(`${room} ${name}`, other)
      if (other !== source.path && !OWN_TYPES.has(name)) found.push(breach(source, index, `${name} is in ${other} too`))
    }
  }
  return found
}

/** Globals that could differ between two runs. The lookbehind ignores properties of the same name. */
const WORLDLY = new RegExp(
  [
    String.raw`(?<![.\w])(?:setTimeout|setInterval|setImmediate|clearTimeout|clearInterval|clearImmediate)\b`,
    String.raw`(?<![.\w])(?:queueMicrotask|require)\s*\(|\bglobalThis\.fetch\b|\bawait fetch\s*\(`,
    String.raw`(?<![.\w])new Date\b|(?<![.\w])Date\s*\(|(?<![.\w])Date\.\w+`,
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
  return path.startsWith('console/')
}

/** Returns whether a file may import this package. */
function mayUsePackage(path: string, name: string): boolean {
  if (touchesWorld(path) && !path.startsWith('src/')) return true
  if (isTest(path)) return true
  if (isPage(path)) return name === 'preact'
  if (name === 'lmdb') return isLmdb(path)
  if (name === 'bcryptjs') return roomOf(path) === 'world/node'
  // Optional peer dependencies, which are loaded on use.
  if (name === 'ioredis' || name === 'pg') return path === 'src/cli/migration/drivers.ts'
  return name === '@noble/hashes'
}

export const LAWS: readonly Law[] = [
  {
    name: 'imports between rooms point downwards (The rooms)',
    fix: 'move the code to the room that may know both, or pass what is needed as an argument',
    check: (sources) =>
      sources.flatMap((source) => {
        const room = roomOf(source.path)
        if (room === undefined || isTest(source.path)) return []
        return importsOf(source).flatMap(({ specifier, at }) => {
          if (!specifier.startsWith('.')) return []
          const target = resolvePath(source.path, specifier)
          const to = roomOf(target)
          if (to === undefined) return [breach(source, at, `src must not import ${target}`)]
          const isAllowed = mayKnow(source.path, room, to) && (room in KNOWS || room === to)
          return isAllowed ? [] : [breach(source, at, `${room === '' ? 'src' : room} must not know ${to || target}`)]
        })
      }),
  },
  {
    name: "a room's index.ts is its whole face (The rooms)",
    fix: "import from the room's index.ts, and export there what others need",
    check: (sources) =>
      sources.flatMap((source) => {
        const room = roomOf(source.path)
        if ((room === undefined && !isPage(source.path)) || isTest(source.path)) return []
        return importsOf(source).flatMap(({ specifier, at }) => {
          if (!specifier.startsWith('.')) return []
          const target = resolvePath(source.path, specifier)
          const to = roomOf(target)
          if (to === undefined || to === room || to === '' || target === `src/${to}/index.ts`) return []
          return [breach(source, at, `${target} is inside ${to}`)]
        })
      }),
  },
  {
    name: "the client's features stand on its core, and it knows none of them (The rooms)",
    fix: 'move what the core needs into it, or join the features in client.ts',
    check: (sources) =>
      sources.flatMap((source) => {
        const part = partOf(source.path)
        if (part === undefined || isTest(source.path)) return []
        return importsOf(source).flatMap(({ specifier, at }) => {
          const target = partOf(resolvePath(source.path, specifier))
          const isAllowed = target === undefined || mayStandOn(part, target)
          return isAllowed ? [] : [breach(source, at, `${part} must not know ${target}`)]
        })
      }),
  },
  {
    name: 'node:* only where the world is touched (law 1)',
    fix: 'go through a door of World, or move the code to world/node, cli, bench, a test, lab/real or lab/sandbox',
    check: (sources) =>
      sources.flatMap((source) =>
        touchesWorld(source.path)
          ? []
          : importsOf(source)
              .filter(({ specifier }) => specifier.startsWith('node:'))
              .map(({ specifier, at }) => breach(source, at, specifier)),
      ),
  },
  {
    name: 'packages only where they belong (law 1)',
    fix: 'the library may use @noble/hashes anywhere, lmdb in engine/lmdb*.ts, bcryptjs in world/node and drivers in cli/migration/drivers.ts; do without others',
    check: (sources) =>
      sources.flatMap((source) =>
        importsOf(source).flatMap(({ specifier, at }) => {
          if (specifier.startsWith('.') || specifier.startsWith('node:')) return []
          const name = specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/')
          return mayUsePackage(source.path, name) ? [] : [breach(source, at, specifier)]
        }),
      ),
  },
  {
    name: 'no clock, chance, timer or process outside of the world (law 1)',
    fix: 'take it from World: clock, random, endOfTurn, diagnostics',
    check: (sources) => scan(sources, (path) => isSource(path) && !touchesWorld(path) && path !== WEB, WORLDLY),
  },
  {
    name: 'connections wait by timers that no test runner can fake (law 1)',
    fix: 'take them from time() of world/node/time.ts',
    check: (sources) =>
      scan(
        sources,
        (path) => isSource(path) && path.startsWith('src/world/node/') && path !== 'src/world/node/time.ts',
        /(?<![.\w])(?:(?:set|clear)(?:Timeout|Interval|Immediate)\s*\(|performance\.now\b|Date\.now\b|new Date\(\))/g,
      ),
  },
  {
    name: 'no mutable state at module level (law 1)',
    fix: 'hold it in what createX() returns; a constant says so: `as const`, readonly T[], ReadonlyMap, ReadonlySet',
    // Signals reach the whole process, so the files to remove on one are listed once for it.
    check: (sources) =>
      sources.filter(({ path }) => isSource(path) && path !== 'src/cli/temporary.ts').flatMap(mutableModuleState),
  },
  {
    name: 'servers complete by callback (law 3)',
    fix: 'give the result to a callback; promises are for client, the library face, cli, lab and tests',
    check: (sources) =>
      scan(
        sources,
        (path) => isSource(path) && SERVER_ROOMS.has(roomOf(path) ?? '') && !isLmdb(path),
        // `import('./x.ts').then(a, b)` takes callbacks: loading on demand has no other form.
        /(?<![.\w])(?:async|await|Promise)\b(?!\s*:)|(?<!\bimport\('[^']*'\))\.then\s*\(/g,
      ),
  },
  {
    name: 'the same code, real or simulated (law 5)',
    fix: 'give the simulator another World; the code must not know',
    check: (sources) =>
      scan(
        sources,
        (path) => isSource(path) && !path.startsWith('src/lab/') && roomOf(path) !== 'cli',
        /\b(?:is|in|when|if)?_?[sS]imulat(?:ed|ion|or|ing)\b/g,
      ),
  },
  {
    name: 'the library never ends its host or takes its signals (law 8)',
    fix: 'call world.fail, or return a Failure; only cli decides about the process',
    check: (sources) =>
      scan(
        sources,
        (path) => isSource(path) && roomOf(path) !== 'cli' && path !== THREADS,
        /(?<![.\w])process\.(?:exit|abort|exitCode|on|once|addListener|prependListener)\b/g,
      ),
  },
  {
    name: 'the console makes no markup of data (law 9)',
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
    name: 'Buffer only where Node.js is at home (law 10)',
    fix: 'use Uint8Array and the helpers of base/bytes.ts',
    check: (sources) =>
      scan(
        sources,
        (path) => isSource(path) && !touchesWorld(path) && path !== 'src/base/bytes.ts' && !isLmdb(path),
        /(?<![.\w'"])Buffer\b/g,
      ),
  },
  {
    name: 'folders at most three deep (The rooms)',
    fix: 'src/room/file.ts; a room that needs folders is two rooms',
    check: (sources) =>
      sources
        .filter(({ path }) => path.split('/').length - 1 > DEEPEST)
        .map(({ path }) => ({ path, line: 1, what: 'too deep' })),
  },
  {
    name: `no file over ${LONGEST_FILE} lines (The rooms)`,
    fix: 'one noun per file: split it',
    check: (sources) =>
      sources.flatMap(({ path, text }) => {
        const lines = text.split('\n').length - 1
        return lines > LONGEST_FILE ? [{ path, line: LONGEST_FILE + 1, what: `${lines} lines` }] : []
      }),
  },
  {
    name: 'every room has a face that says what it promises (The rooms)',
    fix: "open the room's index.ts with what it is for, `Begin with …`, `Promises: (1) …`, `Never: …` and `Source: …`",
    check(sources) {
      const rooms = new Map<string, string[]>()
      for (const { path } of sources) {
        const room = roomOf(path)
        // A room that has only types does not need a face yet.
        if (room === undefined || room === '' || isTest(path) || /(?:^|[/-])types\.ts$/.test(path)) continue
        rooms.set(room, [...(rooms.get(room) ?? []), path])
      }
      const found: Breach[] = []
      for (const room of rooms.keys()) {
        const path = `src/${room}/index.ts`
        const face = sources.find((source) => source.path === path)
        const opening = face === undefined ? undefined : /^\/\*\*[\s\S]*?\*\//.exec(face.text)?.[0]
        if (opening === undefined)
          found.push({ path, line: 1, what: face === undefined ? 'missing' : 'no doc comment' })
        else if (!/(?:Promises|Guarantees):\s[\s\S]*\(1\)/.test(opening))
          found.push({ path, line: 1, what: 'no numbered Promises' })
        else if (!opening.includes('Never:')) found.push({ path, line: 1, what: 'no Never' })
        else if (!/\b(?:Begin|Start) with\b/.test(opening)) found.push({ path, line: 1, what: 'no file to begin with' })
      }
      return found
    },
  },
  {
    name: 'every source file opens with its purpose (CONTRIBUTING.md)',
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
    name: 'no test is left out in silence',
    fix: "run it, or say why not: { skip: 'reason' }",
    check: (sources) => scan(sources, isTest, /\.(?:only|skip|todo)\s*\(|(?<![.\w])(?:only|skip|todo):\s*true\b/g),
  },
  {
    name: 'a type name has one meaning in a room (How to write)',
    fix: 'name each by a noun that says what it is, or import the one that is there',
    check: typesOfTwoFiles,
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
