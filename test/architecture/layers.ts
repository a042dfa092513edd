/** The layers and modules of `src/`, and which may import which. ARCHITECTURE.md draws the same map. */

/** From the bottom up. A layer imports only itself and earlier layers. `''` is the package's entry points. */
export const LAYERS: readonly string[] = [
  'platform',
  'raft',
  'protocol',
  'storage',
  'replication',
  'cluster',
  'api',
  'client',
  'objects',
  'ops',
  'server',
  'lab',
  '',
  'cli',
]

const PROTOCOL = ['protocol/http', 'protocol/etcd', 'protocol/wire'] as const
const RPC = 'client/rpc'
const TASKS = 'platform/tasks'
const LOG_AND_ENGINE = ['storage/wal', 'storage/engine'] as const
const REPLICATION = ['replication/replica', 'replication/crdt', 'replication/transport'] as const
const API = ['api/listener', 'api/etcd'] as const
export const NODE_WORLD = 'platform/world/node'
export const WEB_WORLD = 'platform/world/web'
const ON_NODE = [NODE_WORLD, 'ops/node', 'client', ...PROTOCOL] as const

/** What each module may import besides `platform/base` and `platform/world`. `any` is whatever the layers allow. */
export const MODULES: Readonly<Record<string, readonly string[] | 'any'>> = {
  'platform/base': [],
  'platform/world': [],
  [NODE_WORLD]: [],
  [WEB_WORLD]: [],
  [TASKS]: [],
  raft: [],
  'protocol/http': [],
  'protocol/etcd': ['protocol/http'],
  'protocol/wire': ['raft', ...PROTOCOL],
  'storage/wal': [],
  'storage/engine': [],
  'storage/mvcc': ['storage/engine', ...PROTOCOL],
  'storage/blobs': [],
  'replication/replica': [TASKS, 'raft', 'storage/mvcc', ...LOG_AND_ENGINE, ...PROTOCOL],
  'replication/crdt': [...LOG_AND_ENGINE, ...PROTOCOL],
  'replication/transport': PROTOCOL,
  'cluster/member': [TASKS, 'raft', ...REPLICATION, ...LOG_AND_ENGINE, ...PROTOCOL],
  'cluster/placement': [TASKS, 'replication/replica', 'protocol/wire'],
  'cluster/spaces': [TASKS, 'cluster/placement', 'cluster/member', ...REPLICATION, ...LOG_AND_ENGINE, ...PROTOCOL],
  'api/listener': PROTOCOL,
  'api/etcd': [TASKS, ...API, 'cluster/member', 'cluster/spaces', 'storage/mvcc', 'replication/crdt', ...PROTOCOL],
  [RPC]: PROTOCOL,
  client: [RPC, ...PROTOCOL],
  // Browsers and phones load as little as possible.
  'client/offline': [],
  'client/better-auth': ['client'],
  'client/bullmq': ['client', ...PROTOCOL],
  'objects/metadata': [TASKS, 'storage/blobs', 'api/etcd', RPC, ...PROTOCOL],
  'objects/s3': [TASKS, 'storage/blobs', ...API, RPC, 'objects/metadata', ...PROTOCOL],
  'objects/placement-groups': [
    TASKS,
    'cluster/placement',
    'storage/blobs',
    'objects/metadata',
    ...API,
    RPC,
    ...PROTOCOL,
  ],
  // The console bundles this module for browsers.
  'ops/health': ['client', ...PROTOCOL],
  'ops/doctor': ['client', 'ops/health', ...PROTOCOL],
  'ops/backup': [
    'client',
    'ops/backup/formats',
    'replication/crdt',
    'replication/replica',
    'storage/mvcc',
    'storage/blobs',
    'storage/engine',
    'objects/metadata',
    'objects/s3',
    ...PROTOCOL,
  ],
  'ops/backup/formats': ['client', ...PROTOCOL],
  'ops/restore': [
    'client',
    'ops/backup',
    'ops/backup/formats',
    'ops/health',
    'ops/scale',
    'cluster/member',
    'replication/replica',
    'storage/mvcc',
    ...PROTOCOL,
  ],
  'ops/archive': [
    'ops/backup',
    'ops/health',
    'cluster/member',
    'raft',
    'replication/replica',
    ...LOG_AND_ENGINE,
    ...PROTOCOL,
  ],
  'ops/proof': [],
  'ops/notary': ['client', 'ops/proof'],
  'ops/migration': ['client', 'client/bullmq', 'storage/mvcc'],
  'ops/members': ['client'],
  'ops/scale': ['client', ...PROTOCOL],
  'ops/follow': ['client', ...PROTOCOL],
  'ops/sites': ['client', 'ops/backup', 'replication/crdt', ...PROTOCOL],
  'ops/node': [],
  'ops/node/targets': [NODE_WORLD, 'ops/node', 'ops/archive', 'ops/backup', 'cluster/member', 'objects/s3'],
  // Only `cli` imports these. They are separate modules so that a command loads only what it uses.
  'ops/node/supervisor': [...ON_NODE, 'ops/health'],
  'ops/node/doctor': [...ON_NODE, 'ops/health'],
  'ops/node/scale': ['ops/node', 'ops/scale'],
  'ops/node/follow': [...ON_NODE, 'ops/follow'],
  'ops/node/sites': [...ON_NODE, 'ops/sites'],
  'ops/node/tables': ON_NODE,
  'ops/node/backup-files': [...ON_NODE, 'ops/node/supervisor', 'cluster/member'],
  'ops/node/backup': [
    ...ON_NODE,
    'ops/backup',
    'ops/restore',
    'ops/node/backup-files',
    'ops/node/targets',
    'ops/node/supervisor',
    'cluster/member',
    'replication/replica',
    'storage/mvcc',
  ],
  server: [
    TASKS,
    'ops/archive',
    'ops/health',
    'cluster/member',
    'cluster/placement',
    'cluster/spaces',
    'replication/transport',
    ...API,
    RPC,
    'storage/mvcc',
    'storage/blobs',
    'objects/metadata',
    'objects/s3',
    'objects/placement-groups',
    ...PROTOCOL,
  ],
  'server/embedded': [
    'server',
    'cluster/member',
    'client',
    'ops/members',
    'replication/replica',
    'storage/mvcc',
    'storage/engine',
    ...PROTOCOL,
  ],
  'server/embedded/node': [
    'server',
    'server/embedded',
    'cluster/member',
    'client',
    'storage/engine',
    'ops/node/targets',
    NODE_WORLD,
  ],
  'lab/checkers': ['client', ...PROTOCOL],
  lab: 'any',
  'lab/real': ['lab', 'lab/checkers', 'client', NODE_WORLD, ...PROTOCOL],
  'lab/sandbox': ['lab', 'lab/checkers', 'server', NODE_WORLD],
  '': [
    'client',
    'client/better-auth',
    'client/bullmq',
    'client/offline',
    'cluster/member',
    'server/embedded',
    'server/embedded/node',
    'ops/proof',
    'lab/sandbox',
    NODE_WORLD,
    WEB_WORLD,
  ],
  cli: 'any',
}

/** These may use Node.js or the browser directly. Everything else goes through `World`. */
export const IMPURE_MODULES: readonly string[] = [
  NODE_WORLD,
  WEB_WORLD,
  'lab/real',
  'lab/sandbox',
  'cli',
  ...Object.keys(MODULES).filter((name) => name.startsWith('ops/node')),
]

/** Returns the innermost module that contains a file, `''` for an entry point, and undefined outside `src/`. */
export function moduleOf(path: string): string | undefined {
  const [top, ...folders] = path.split('/').slice(0, -1)
  if (top !== 'src') return undefined
  const candidates = folders.map((_, i) => folders.slice(0, folders.length - i).join('/'))
  return candidates.find((name) => name in MODULES) ?? folders.slice(0, 2).join('/')
}

export const layerOf = (module: string): string => module.split('/')[0] ?? ''

export function mayImport(from: string, to: string): boolean {
  if (from === to) return true
  const allowed = MODULES[from]
  if (allowed === undefined || LAYERS.indexOf(layerOf(to)) > LAYERS.indexOf(layerOf(from))) return false
  if (to === 'platform/base' || to === 'platform/world') return true
  if (allowed !== 'any') return allowed.includes(to)
  // The simulator also runs in a browser, so it cannot depend on Node.js.
  return from === 'cli' || !(IMPURE_MODULES.includes(to) || to === 'server/embedded/node')
}
