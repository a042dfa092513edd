/** The host names and addresses by which clients know the cluster's members. */
import { advertisedBy, type Requests, type ServerOptions } from '../cluster/member/index.ts'
import { addressOfUrl, parseAddress, type Address } from '../platform/world/index.ts'

/** The members' client addresses. */
export function memberAddresses(requests: Pick<Requests, 'members'>): readonly Address[] {
  const addresses: Address[] = []
  requests.members(false, 0, (result) => {
    if (!result.ok) return
    for (const { clientUrls } of result.value.members) addresses.push(...clientUrls.map(addressOfUrl))
  })
  return addresses
}

/** Returns a getter for the host names of this server and its cluster, which change with the member list. */
export function knownHosts(options: ServerOptions, requests: Pick<Requests, 'members'>): () => readonly string[] {
  return () => {
    const advertised = options.listeners?.advertisedClientUrls.map(addressOfUrl) ?? []
    const addresses = [options.listen, advertisedBy(options) ?? '', ...advertised]
    requests.members(false, 0, (result) => {
      if (!result.ok) return
      for (const { clientUrls, peerUrls } of result.value.members)
        addresses.push(...[...clientUrls, ...peerUrls].map(addressOfUrl))
    })
    const hosts = addresses.flatMap((address) => parseAddress(address)?.host ?? [])
    return [...hosts, ...(options.httpHosts ?? [])]
  }
}
