/**
 * Fake certificates for the simulator: the strings `sim-cert:NAME` or `sim-cert:NAME;ALT;ALT`, which are always
 * trusted.
 */
import type { CertificateRules, TlsIdentity } from '../../platform/world/index.ts'

export function identityOf(cert: unknown): TlsIdentity | undefined {
  if (typeof cert !== 'string' || !cert.startsWith('sim-cert:')) return undefined
  const [commonName = '', ...subjectAltNames] = cert.slice('sim-cert:'.length).trim().split(';')
  return { commonName, subjectAltNames }
}

/**
 * The simulated `Connection.certificateProblem`: returns why a peer's certificate is rejected, if it is. Names must
 * match exactly; wildcards are not simulated.
 */
export function fakeTlsProblem(shown: TlsIdentity | undefined, rules: CertificateRules): string | undefined {
  const { requestClientCert, allowedCommonNames, allowedHostNames, serverHost } = rules
  const hasNames = allowedCommonNames !== undefined || allowedHostNames !== undefined
  if (requestClientCert !== true && !hasNames && serverHost === undefined) return undefined
  if (shown === undefined) return 'shows no certificate'
  if (serverHost !== undefined && !shown.subjectAltNames.includes(serverHost))
    return `shows certificate "${shown.commonName}", which is not that of a server at ${serverHost}`
  const isAllowed =
    !hasNames ||
    allowedCommonNames?.includes(shown.commonName) === true ||
    allowedHostNames?.some((name) => shown.subjectAltNames.includes(name)) === true
  return isAllowed ? undefined : `shows certificate "${shown.commonName}", which has none of the allowed names`
}
