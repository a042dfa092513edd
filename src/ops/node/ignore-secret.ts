/** Keeps the key files that commands write out of git. Best effort: a key works without such a rule. */
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { basename, dirname, resolve } from 'node:path'

/** Names the file in the `.gitignore` beside it, unless that has or negates the rule. */
export function ignoreSecret(path: string): void {
  const gitignore = `${dirname(path)}/.gitignore`
  const pattern = basename(path)
    .replaceAll(/[\\*?[ ]/g, '\\$&')
    .replaceAll(/[\r\n]/g, '?')
  try {
    const before = existsSync(gitignore) ? readFileSync(gitignore, 'utf8') : ''
    if (before.split(/\r?\n/).some((line) => line.replace(/^!?\/?/, '') === pattern)) return
    appendFileSync(gitignore, `${before === '' ? '' : '\n'}# Written by Skein: this key is secret.\n/${pattern}\n`)
  } catch {
    // The `.gitignore` may belong to another user.
  }
}

/** For a file in a directory that is not Skein's, such as /etc or a USB stick, where a `.gitignore` would be litter. */
export function ignoreSecretInWorkTree(path: string): void {
  if (isInWorkTree(dirname(resolve(path)))) ignoreSecret(path)
}

const isInWorkTree = (directory: string): boolean =>
  existsSync(`${directory}/.git`) || (dirname(directory) !== directory && isInWorkTree(dirname(directory)))
