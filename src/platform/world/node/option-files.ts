/** Reads the files that options and variables name. Each error names the file and the cause. */
import { readFileSync } from 'node:fs'
import { fileText, refuse } from '../../base/index.ts'
import { damagedCertificatesIn, pemOf, pemProblem, type PemPart } from './pem.ts'

export function readOptionFile(path: string, name: string): string {
  return fileText(readOptionBytes(path, name), path)
}

export function readOptionBytes(path: string, name: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    return refuse(
      code === 'EACCES' ? 'permission-denied' : 'not-found',
      code === 'ENOENT'
        ? `${name} names ${path}, but there is no such file`
        : `${name} ${path} cannot be read: ${message}`,
    )
  }
}

/** Reads a certificate, key or revocation list as PEM. OpenSSL would ignore an unreadable CA, or not name the file. */
export function readPemFile(part: PemPart, path: string, name: string): string {
  const pem = pemOf(part, readOptionBytes(path, name))
  const problem = pemProblem(part, pem)
  if (problem !== undefined) refuse('invalid-request', `${path} ${problem}`, `Name the right file with ${name}.`)
  const damaged = part === 'ca' ? damagedCertificatesIn(pem) : 0
  if (damaged > 0) process.stderr.write(`skein: warning: ${path}: ${damaged} of its certificates cannot be read\n`)
  return pem
}
