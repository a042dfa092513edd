/** Reads the variables and TLS files that `pg` would otherwise read itself, without trimming or checking them. */
import { secretVariable, variable, type PemPart } from '../../platform/world/node/index.ts'
import { usage } from '../exit.ts'
import { readPemFile } from '../option-files.ts'

const VARIABLES = ['PGHOST', 'PGPORT', 'PGDATABASE', 'PGUSER', 'PGPASSWORD', 'PGPASSFILE', 'PGSSLMODE'] as const
/** libpq's modes, and one of `pg`. For any other, `pg` connects without TLS. */
const SSL_MODES: readonly string[] = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full', 'no-verify']
const TLS_FILES = { sslrootcert: 'ca', sslcert: 'cert', sslkey: 'key' } as const

/** Changes `variables` in place, because the environment is the only way to give `pg` what its URL leaves out. */
export function cleanPostgresqlVariables(variables: Record<string, string | undefined> = process.env): void {
  for (const name of VARIABLES.filter((variable) => variables[variable] !== undefined))
    variables[name] = (name === 'PGPASSWORD' ? secretVariable : variable)(name, variables) ?? ''
  const mode = variable('PGSSLMODE', variables)
  if (mode !== undefined && !SSL_MODES.includes(mode))
    usage(`PGSSLMODE must be one of ${SSL_MODES.join(', ')}, not ${JSON.stringify(mode)}`)
}

export type PostgresqlTls = { readonly url: string | undefined; readonly pems: Partial<Record<PemPart, string>> }

/** Reads the files that a URL names, and returns the URL to connect with. */
export function postgresqlTlsOf(url: string | undefined): PostgresqlTls {
  const [, base, query] = /^([^?]*)\?(.*)$/s.exec(url ?? '') ?? []
  const parameters = new URLSearchParams(query)
  // Hosted databases hand out this form of libpq 16. It means the system's CAs, and `pg` takes it for a file name.
  const trustsSystem = parameters.get('sslrootcert') === 'system'
  if (trustsSystem) {
    parameters.delete('sslrootcert')
    parameters.set('sslmode', 'verify-full')
  }
  const pems: PostgresqlTls['pems'] = {}
  for (const [name, part] of Object.entries(TLS_FILES)) {
    const path = parameters.get(name) ?? ''
    if (path !== '') pems[part] = readPemFile(part, path, `${name} in the URL`)
  }
  return { url: trustsSystem ? `${base}?${parameters.toString()}` : url, pems }
}
