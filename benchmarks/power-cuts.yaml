# sudo apt-get install etcd-server postgresql redis-server zookeeper nats-server
# NATS has `sync_interval` since 2.10, which is in Debian 13. The two files of a system differ in one setting.
apiVersion: ha/v1
kind: Benchmark
name: power-cuts
question: Do real systems survive power cuts with safe settings, and fail with unsafe ones?
measure: verdicts
rounds: 10
cases:
  - name: etcd
    file: power-cuts/etcd-unsafe.yaml
    chaos: power-cuts/one-cut.yaml
    control: power-cuts/etcd-safe.yaml
    control_chaos: power-cuts/twenty-cuts.yaml
    version: [etcd, --version]
  - name: PostgreSQL
    file: power-cuts/postgresql-unsafe.yaml
    chaos: power-cuts/one-cut.yaml
    control: power-cuts/postgresql-safe.yaml
    control_chaos: power-cuts/twenty-cuts.yaml
    version: [sh, -c, 'PATH=/usr/lib/postgresql/17/bin:/usr/lib/postgresql/15/bin:$PATH postgres --version']
  - name: Redis
    file: power-cuts/redis-unsafe.yaml
    chaos: power-cuts/one-cut.yaml
    control: power-cuts/redis-safe.yaml
    control_chaos: power-cuts/twenty-cuts.yaml
    version: [redis-server, --version]
  - name: ZooKeeper
    file: power-cuts/zookeeper-unsafe.yaml
    chaos: power-cuts/one-cut.yaml
    control: power-cuts/zookeeper-safe.yaml
    control_chaos: power-cuts/twenty-cuts.yaml
    version: [java, -cp, /usr/share/java/zookeeper.jar, org.apache.zookeeper.version.VersionInfoMain]
  - name: NATS
    file: power-cuts/nats-unsafe.yaml
    chaos: power-cuts/one-cut.yaml
    control: power-cuts/nats-safe.yaml
    control_chaos: power-cuts/twenty-cuts.yaml
    version: [nats-server, --version]
  - name: PySyncObj # no setting makes it sync its journal
    file: power-cuts/pysyncobj.yaml
    chaos: power-cuts/one-cut.yaml
    version: [python3, -c, "from pysyncobj.version import VERSION; print(VERSION)"]
