# Three Kafka brokers lose no record while leaders are killed and paused (needs java and CLASSPATH).
# CLASSPATH names Kafka 4's jars, as in CLASSPATH='/opt/kafka/libs/*'.
target:
  protocol: kafka
  nodes:
    - name: kafka
      count: 3
      port: 9092
      peerPorts: [9093]
      peer: "{index}@{address}:9093"
      files:
        server.properties: |
          process.roles=broker,controller
          node.id={index}
          controller.quorum.voters={peers}
          controller.listener.names=CONTROLLER
          listeners=PLAINTEXT://{listen}:9092,CONTROLLER://{listen}:9093
          advertised.listeners=PLAINTEXT://{address}:9092,CONTROLLER://{address}:9093
          log.dirs={data}/log
          min.insync.replicas=2
          offsets.topic.num.partitions=3
      env: {JDK_JAVA_OPTIONS: "-Xmx512m -XX:TieredStopAtLevel=1"}
      command:
        - sh
        - -ec
        - |
          test -d log || java kafka.tools.StorageTool format -t cXVvcmF0ZS1rYWZrYS0wMQ -c server.properties
          exec java kafka.Kafka server.properties
workload: log
rate: 100
duration: 70s
nemeses:
  - {fault: kill, nodes: leader, interval: 10s, duration: 15s}
  - {fault: pause, nodes: leader, interval: 20s, duration: 15s}
