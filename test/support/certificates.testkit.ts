/** A test CA that issues and revokes certificates with the `openssl` command. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'

const EC_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes']

/** `openssl ca` needs a configuration that names its revocation database. */
const CONFIGURATION = `
[ca]
default_ca = own
[own]
database = index.txt
default_md = sha256
default_crl_days = 2
policy = any
new_certs_dir = .
rand_serial = yes
copy_extensions = copy
[any]
commonName = optional
`

export type Pair = { readonly cert: string; readonly key: string }
export type IssueOptions = {
  /** Subject alternative names in openssl's syntax. Default: the loopback addresses. */
  readonly names?: string
  /** The subject in openssl's syntax. Default: the name as common name. */
  readonly subject?: string
  readonly days?: number
  /** Instead of `days`: notBefore and notAfter, such as `20300101000000Z`. */
  readonly times?: readonly [from: string, until: string]
  /** The extendedKeyUsage, such as `serverAuth`. The certificate has none if this is left out. */
  readonly usage?: string
}

export interface TestCa {
  readonly directory: string
  /** The certificate's path, for `--tls-ca`. */
  readonly ca: string
  /** Issues a certificate and returns the paths of NAME.pem and NAME-key.pem. Each file is replaced atomically. */
  issue(name: string, wish?: IssueOptions): Pair
  /** Revokes the newest certificates with these names, and returns the path of the new CRL. */
  revoke(...names: readonly string[]): string
  /** Like `revoke`, but the CRL has expired. */
  revokeLongAgo(...names: readonly string[]): string
}

export function createTestCa(t: Pick<TestContext, 'after'>, name = 'authority'): TestCa {
  const directory = mkdtempSync(join(tmpdir(), 'skein-tls-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const path = (file: string): string => join(directory, file)
  const openssl = (...args: readonly string[]): void => {
    execFileSync('openssl', args, { cwd: directory, stdio: 'pipe' })
  }
  openssl('req', '-x509', ...EC_KEY, '-days', '9', '-subj', `/CN=${name}`, '-keyout', 'ca-key.pem', '-out', 'ca.pem')
  writeFileSync(path('ca.cnf'), CONFIGURATION)
  writeFileSync(path('index.txt'), '')
  const signing = ['-config', 'ca.cnf', '-cert', 'ca.pem', '-keyfile', 'ca-key.pem']

  const list = (revoked: readonly string[], times: readonly string[] = []): string => {
    for (const subject of revoked) openssl('ca', ...signing, '-revoke', `${subject}.pem`)
    openssl('ca', ...signing, '-gencrl', ...times, '-out', 'new-crl.pem')
    renameSync(path('new-crl.pem'), path('crl.pem'))
    return path('crl.pem')
  }

  return {
    directory,
    ca: path('ca.pem'),
    issue(name, { names = 'IP:127.0.0.1,DNS:localhost', subject = `/CN=${name}`, days = 3, times, usage } = {}) {
      const extensions = ['-addext', `subjectAltName=${names}`]
      if (usage !== undefined) extensions.push('-addext', `extendedKeyUsage=${usage}`)
      openssl('req', ...EC_KEY, '-subj', subject, ...extensions, '-keyout', 'new-key.pem', '-out', 'new.csr')
      if (times !== undefined) {
        const [from, until] = times
        openssl(
          'ca',
          '-batch',
          ...signing,
          '-notext',
          '-in',
          'new.csr',
          '-startdate',
          from,
          '-enddate',
          until,
          '-out',
          'new.pem',
        )
      } else
        openssl(
          'x509',
          '-req',
          '-in',
          'new.csr',
          '-CA',
          'ca.pem',
          '-CAkey',
          'ca-key.pem',
          '-CAcreateserial',
          '-days',
          String(days),
          '-copy_extensions',
          'copy',
          '-out',
          'new.pem',
        )
      const pair = { cert: path(`${name}.pem`), key: path(`${name}-key.pem`) }
      renameSync(path('new-key.pem'), pair.key)
      renameSync(path('new.pem'), pair.cert)
      return pair
    },
    revoke: (...names) => list(names),
    revokeLongAgo: (...names) =>
      list(names, ['-crl_lastupdate', '20200101000000Z', '-crl_nextupdate', '20200102000000Z']),
  }
}

export function textsOf({ cert, key }: Pair): Pair {
  return { cert: readFileSync(cert, 'utf8'), key: readFileSync(key, 'utf8') }
}
