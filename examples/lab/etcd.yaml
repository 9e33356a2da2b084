# Three etcd members stay linearizable under kills, pauses, partitions and delay (needs etcd).
target:
  protocol: etcd
  nodes:
    - name: etcd
      count: 3
      port: 2379
      peerPorts: [2380]
      peer: "{name}=http://{address}:2380"
      command:
        - etcd
        - --name={name}
        - --data-dir={data}
        - --listen-client-urls=http://{listen}:2379
        - --advertise-client-urls=http://{address}:2379
        - --listen-peer-urls=http://{listen}:2380
        - --initial-advertise-peer-urls=http://{address}:2380
        - --initial-cluster={peers}
workload: register
duration: 30s
nemeses: [{fault: kill, nodes: leader}, {fault: partition, nodes: leader}, pause, delay]
