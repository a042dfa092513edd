import Link from 'next/link'
import type { ReactNode } from 'react'
import './style.css'

export const metadata = { title: 'Help desk', icons: 'data:,' }

export default function Layout({ children }: { children: ReactNode }): ReactNode {
  return (
    <html lang="en">
      <body>
        <header>
          <Link href="/">Help desk</Link>
        </header>
        <main>{children}</main>
      </body>
    </html>
  )
}
