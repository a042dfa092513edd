/** Translates etcd's TLS flags, of which it has one set for clients and one for peers. */
import { usage } from '../exit.ts'
import { invalid, textOf, word, type Values } from './etcd-settings.ts'

type TlsFlags = Readonly<Record<'cert' | 'key' | 'ca' | 'auth' | 'crl' | 'hosts' | 'commonNames', string>>

export const CLIENT_TLS: TlsFlags = {
  cert: 'cert-file',
  key: 'key-file',
  ca: 'trusted-ca-file',
  auth: 'client-cert-auth',
  crl: 'client-crl-file',
  hosts: 'client-cert-allowed-hostname',
  commonNames: 'client-cert-allowed-cn',
}

export const PEER_TLS: TlsFlags = {
  cert: 'peer-cert-file',
  key: 'peer-key-file',
  ca: 'peer-trusted-ca-file',
  auth: 'peer-client-cert-auth',
  crl: 'peer-crl-file',
  hosts: 'peer-cert-allowed-hostname',
  commonNames: 'peer-cert-allowed-cn',
}

/**
 * Returns the TLS arguments of a `skein server` whose port has these settings. A trusted CA alone requires client
 * certificates. Source: `ServerConfig` in etcd's `transport/listener.go`.
 */
export function tlsWords(values: Values, flags: TlsFlags): readonly string[] {
  const cert = textOf(values, flags.cert)
  const ca = cert === undefined ? undefined : textOf(values, flags.ca)
  const [hosts, commonNames] = [flags.hosts, flags.commonNames].map((flag) => {
    const names = textOf(values, flag)
    // Reject allowed names that would match more certificates than in etcd: Skein trims spaces, and OpenSSL reads a
    // leading dot as any subdomain.
    const isWidened = names?.split(',').some((name) => name !== name.trim() || name.startsWith('.'))
    return isWidened === true ? invalid(values, flag, 'whole names with only commas between them') : names
  })
  if (hosts !== undefined && commonNames !== undefined)
    usage(`give either --${flags.hosts} or --${flags.commonNames}, not both`)
  const crl = textOf(values, flags.crl)
  const needsCa = [
    ...(values.get(flags.auth) === 'true' ? [`--${flags.auth}`] : []),
    ...word(flags.crl, crl),
    ...word(flags.hosts, hosts),
    ...word(flags.commonNames, commonNames),
  ]
  if (ca === undefined && needsCa.length > 0)
    usage(`${needsCa[0]} needs --${flags.cert}, --${flags.key} and --${flags.ca}`)
  // The protocol flags are common to both sets, so they need a certificate in only one.
  const isOthers = cert === undefined && [CLIENT_TLS, PEER_TLS].some((set) => textOf(values, set.cert) !== undefined)
  return [
    ...word('tls-cert', cert),
    ...word('tls-key', textOf(values, flags.key)),
    ...(ca === undefined ? [] : [`--tls-ca=${ca}`, '--client-cert-auth']),
    ...word('tls-crl', crl),
    ...word('client-cert-allowed-hostname', hosts),
    ...word('client-cert-allowed-cn', commonNames),
    ...(isOthers ? [] : word('tls-min-version', textOf(values, 'tls-min-version'))),
    ...(isOthers ? [] : word('cipher-suites', values.get('cipher-suites'))),
  ]
}
