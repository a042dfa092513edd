/** Keeps a data directory inside a project out of git, because it has the cluster key and the stored data. */
import { text, utf8 } from '../base/index.ts'
import { LOST_AND_FOUND, type Disk } from './disk.ts'

export const GITIGNORE = '.gitignore'

const HEADER = '# Written by Skein: its data and cluster key are secret.'
const MAX_BYTES = 1_048_576

/** Globs for all that a server or `skein up` may ever write into its directory. Many names appear only later. */
const OWN_NAMES: readonly string[] = [
  'archive',
  'backfilled',
  'cluster-key',
  'cluster.json',
  'copies.json',
  'identity.json',
  'incarnation',
  'lineage',
  'member',
  'log',
  'engine',
  'files',
  'metadata',
  'metadata-delta',
  'past.*',
  'removed-[0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f]*',
  'server.log*',
  'control.sock',
  'upgrade',
  'S[0-9]',
  'S[0-9][0-9]',
  'S[0-9][0-9][0-9]',
  'S[0-9][0-9][0-9][0-9]',
  // `Disk.list` hides the rest.
  'LOCK',
  'LOCK.d',
  'LOCK.[0-9]*',
  'LOCK-[0-9a-f]*',
  '*.unfinished',
]

const isOwn = (name: string): boolean =>
  OWN_NAMES.some((glob) => new RegExp(`^${glob.replaceAll('.', '\\.').replaceAll('*', '.*')}$`).test(name))

/**
 * Ignores no file of the user, and only appends to an existing `.gitignore`, unless that has or negates the rule. Best
 * effort: a server needs no such file.
 */
export function keepOutOfGit(disk: Disk, directory: string, done: () => void): void {
  const path = `${directory}/${GITIGNORE}`
  const rules = OWN_NAMES.map((name) => `/${name}`)
  disk.list(directory, (listed) => {
    if (!listed.ok) return done()
    if (listed.value.includes(GITIGNORE)) return appendMissing(disk, path, rules, done)
    const isShared = listed.value.some((name) => name !== LOST_AND_FOUND && !isOwn(name))
    const lines = isShared ? [HEADER, `/${GITIGNORE}`, ...rules] : [HEADER, '*']
    return disk.replace(path, [utf8(`${lines.join('\n')}\n`)], () => done())
  })
}

function appendMissing(disk: Disk, path: string, rules: readonly string[], done: () => void): void {
  disk.readWhole(path, MAX_BYTES, (read) => {
    if (!read.ok) return done()
    const lines = new Set(text(read.value).split(/\r?\n/))
    const missing = rules.filter((rule) => !lines.has(rule) && !lines.has(`!${rule}`))
    if (lines.has('*') || lines.has('/*') || missing.length === 0) return done()
    const added = utf8(['', HEADER, ...missing, ''].join('\n'))
    // In place, because `replace` would change the file's owner and mode.
    return disk.open(path, { create: false, durable: true }, (opened) => {
      if (!opened.ok) return done()
      return opened.value.write(read.value.length, [added], () => opened.value.close(() => done()))
    })
  })
}
