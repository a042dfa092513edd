/** Keeps a data directory inside a project out of git, because it has the cluster key. */
import { utf8 } from '../base/index.ts'
import { LOST_AND_FOUND, type Disk } from './disk.ts'

export const GITIGNORE = '.gitignore'

/** What a server or `skein up` writes into its directory. */
const OWN_NAME =
  /^(?:cluster-key|(?:identity|copies|cluster)\.json|incarnation|log|engine|files|metadata(?:-delta)?|past\..+|server\.log.*|control\.sock|S\d+)$/

/** Leaves an existing `.gitignore` alone, and ignores no file of the user. Best effort: a server needs no such file. */
export function keepOutOfGit(disk: Disk, directory: string, done: () => void): void {
  disk.list(directory, (listed) => {
    if (!listed.ok || listed.value.includes(GITIGNORE)) return done()
    const own = listed.value.filter((name) => OWN_NAME.test(name))
    const isShared = listed.value.some((name) => name !== LOST_AND_FOUND && !own.includes(name))
    const patterns = isShared ? [...new Set([GITIGNORE, 'cluster-key', ...own])].map((name) => `/${name}`) : ['*']
    const content = `# Written by Skein: its data and cluster key are secret.\n${patterns.join('\n')}\n`
    return disk.replace(`${directory}/${GITIGNORE}`, [utf8(content)], () => done())
  })
}
