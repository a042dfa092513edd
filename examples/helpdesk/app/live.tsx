'use client'
import { useRouter } from 'next/navigation'
import { useEffect, useState, type ReactNode } from 'react'
import { readEventStream, type LiveStatus } from 'skein/live'

/** Renders the page again at each event from `source`. */
export function Live({ source }: { source: string }): ReactNode {
  const router = useRouter()
  const [status, setStatus] = useState<LiveStatus>('connecting')
  useEffect(() => readEventStream(source, { onValue: () => router.refresh(), onStatus: setStatus }), [router, source])
  return <output>{status}</output>
}
